# The Kubernetes API and manifests.
sources = files('api.c', 'call.c', 'credentials.c', 'exec_credential.c', 'http.c', 'incluster.c', 'informer.c',
  'kubeconfig.c', 'manifest_file.c', 'manifest_set.c', 'manifests.c', 'normalize.c', 'source.c', 'stream.c',
  'validate.c', 'yaml_doc.c')
sources += files('address.c', 'lenient_json.c', 'oidc.c', 'oidc_token.c', 'proxy_choice.c', 'typo.c')
uses = [base_dep, uv_dep, curl_dep, jansson_dep, yaml_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
