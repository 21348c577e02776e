foreach name : ['journal']
  test('console_' + name, executable('test_' + name, 'test_' + name + '.c', dependencies: unit), suite: 'console')
endforeach
