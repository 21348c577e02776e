names = ['access', 'informer', 'kubeconfig', 'lenient_json', 'manifests', 'normalize', 'selector', 'stream', 'validate',
  'yaml_doc']
variables = {'KUBE_FIXTURES': fixtures / 'kube', 'SHOP': meson.project_source_root() / 'examples/shop'}
