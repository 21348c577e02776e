foreach name : ['commands', 'flags', 'flag_file', 'reload_note', 'txn_text', 'config_format']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: unit), suite: 'cli')
endforeach
