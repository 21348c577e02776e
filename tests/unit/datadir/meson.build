# The verdict is tested where it takes effect, in a peer.
test('verdict', executable('test_verdict', 'test_verdict.c', include_directories: ['../../../src/peer', '../../support'],
                           dependencies: [peer_dep, faultfs_dep, cmocka_dep]), suite: 'datadir')
