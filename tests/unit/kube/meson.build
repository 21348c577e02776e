names = ['access', 'informer', 'kubeconfig', 'lenient_json', 'manifest_gaps', 'manifests', 'normalize', 'selector', 'stream',
  'validate', 'yaml_doc']
unit += fake_time_dep
variables = {'KUBE_FIXTURES': fixtures / 'kube', 'SHOP': meson.project_source_root() / 'examples/shop'}
