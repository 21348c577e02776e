foreach name : ['files_as_found', 'members_file']
  test(name, executable('test_' + name, 'test_' + name + '.c', dependencies: unit), suite: 'datadir')
endforeach
# The verdict is tested where it takes effect, in a peer.
test('verdict', executable('test_verdict', 'test_verdict.c', include_directories: '../../../src/peer',
                           dependencies: unit + [peer_dep, faultfs_dep]), suite: 'datadir')
