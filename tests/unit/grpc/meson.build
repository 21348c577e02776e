test('grpc_session', executable('test_grpc_session', 'test_grpc_session.c', dependencies: unit + [nghttp2_dep]), suite: 'grpc')
