sources = files('call.c', 'http.c', 'tunnel.c')
uses = [base_dep, secure_tls_dep, uv_dep, mhd_dep, jansson_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
