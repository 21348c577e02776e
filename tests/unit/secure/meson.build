names = ['admission', 'auth_to_local', 'dname', 'jaas', 'krb5_conf', 'login', 'proofs', 'revocation', 'tls', 'trust']
# See pki_skip_ms.
unit += [ssl_dep, krb5_dep, declare_dependency(link_args: '-Wl,--wrap=clock_mono_ms')]
support = static_library('secure_pki', 'pki.c', dependencies: unit)
