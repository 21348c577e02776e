foreach name : ['stream', 'yaml_doc', 'kubeconfig', 'normalize', 'validate', 'informer', 'access', 'lenient_json', 'manifests', 'selector']
  test(name, executable('test_kube_' + name, 'test_' + name + '.c', dependencies: unit), suite: 'kube', timeout: 60,
    env: ['KUBE_FIXTURES=' + meson.project_source_root() / 'tests/fixtures/kube',
          'SHOP=' + meson.project_source_root() / 'examples/shop'])
endforeach
