foreach name : ['hook', 'subprocess']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: [unit, uv_dep]), suite: 'process')
endforeach
