# Measurements are programs, never tests.
executable('tree_bench', 'tree_bench.c', dependencies: [any_dep, tree_dep])
executable('tcp_load', 'tcp_load.c')
executable('floor', 'floor.c')
executable('etcd_load', 'etcd_load.c', link_with: etcd_core_lib,
  dependencies: [base_dep, bench_dep, etcd_proto_dep, nghttp2_dep])
executable('xds_load', 'xds_load.c', dependencies: base_dep)
executable('xds_floor', 'xds_floor.c', dependencies: [base_dep, grpc_dep, secure_tls_dep, uv_dep])
fuse_dep = dependency('fuse3', required: false, include_type: 'system')
if fuse_dep.found()
  executable('slow_volume', 'slow_volume.c', dependencies: [fuse_dep, threads_dep])
endif
