foreach name : ['connstr', 'watches', 'session', 'silence', 'cache', 'thread']
  test('client_' + name, executable('test_client_' + name, 'test_' + name + '.c', dependencies: unit + [secure_dep]), suite: 'client')
endforeach
