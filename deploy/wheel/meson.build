# What scripts/wheel needs.
wheel_host = shared_library('host-quoll', 'host.c', dependencies: [ssl_dep, tls_dep, sasl_dep, cc.find_library('dl')])
alias_target('wheel-libraries', libquoll_shared, wheel_host)
