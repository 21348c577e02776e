etcd_unit = unit + [etcd_proto_dep, client_dep]
etcd_rig_lib = static_library('etcd_rig', 'model_zk.c', 'rig.c', dependencies: etcd_unit)

test('etcd_sim', executable('test_etcd_sim', 'test_etcd_sim.c', 'world_clients.c', 'world_truth.c', 'world_watchers.c',
  link_with: etcd_rig_lib, dependencies: etcd_unit), suite: 'etcd')
