names = ['auth_to_local', 'dname', 'jaas', 'krb5_conf', 'login', 'tls']
unit += ssl_dep
