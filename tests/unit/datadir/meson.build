test('members_file', executable('test_members_file', 'test_members_file.c', dependencies: unit), suite: 'datadir')
# The verdict is tested where it takes effect, in a peer.
test('verdict', executable('test_verdict', 'test_verdict.c', include_directories: '../../../src/peer',
                           dependencies: unit + [peer_dep, faultfs_dep]), suite: 'datadir')
