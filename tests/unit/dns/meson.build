foreach name : ['names', 'wire', 'message', 'cache', 'answer', 'matrix', 'resolv_conf']
  test(name, executable('test_dns_' + name, 'test_' + name + '.c', 'decode.c',
    dependencies: unit + [jansson_dep],
    c_args: '-DFIXTURES="@0@"'.format(meson.project_source_root() / 'tests' / 'fixtures' / 'dns')), suite: 'dns')
endforeach
