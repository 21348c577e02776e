# The deterministic world. It may use the shipped code without its shell: no sockets, threads or clock.
sources = files('answered.c', 'check.c', 'check_acknowledged.c', 'check_availability.c', 'check_ephemerals.c', 'check_keeper.c', 'check_linear.c', 'check_local_sessions.c',
  'check_locks.c', 'check_log.c', 'check_multis.c', 'check_protocol.c', 'check_read_only.c', 'check_reads.c', 'check_reconfig.c', 'check_replicas.c', 'check_requests.c', 'check_sequential.c',
  'check_session_order.c', 'check_sessions.c', 'check_watches.c',
  'drill.c', 'drill_foreign.c', 'drill_reconnects.c', 'drill_rollback.c', 'drill_shutdown.c', 'drill_straggler.c', 'drill_unanswered.c', 'drill_unrenewed.c',
  'fault.c', 'fault_ambush.c', 'fault_data_loss.c', 'fault_disk.c', 'fault_network.c', 'fault_operator.c', 'fault_process.c', 'fault_slow.c',
  'fault_targets.c', 'fault_timeouts.c',
  'front.c', 'history.c', 'invariants.c',
  'leases.c', 'load.c', 'model.c', 'model_predict.c', 'nemesis.c', 'node.c', 'node_config.c', 'node_disk.c', 'node_front.c',
  'node_shutdown.c', 'ports.c', 'reach.c', 'reach_sampler.c', 'read_only.c', 'reconf.c', 'recovery.c', 'run.c', 'situations.c', 'stalls.c', 'vclient.c',
  'vclient_guest.c', 'vclient_keeper.c', 'vclient_load.c', 'vclient_lock.c', 'vclient_reconf.c', 'vdisk.c', 'vnet.c', 'vquorum.c',
  'vquorum_conn.c', 'vquorum_election.c', 'world.c')
# Running many seeds in child processes, and minimizing a failure.
sources += files('search/child.c', 'search/jobs.c', 'search/minimize.c', 'search/timeline.c')
uses = [base_dep, jute_dep, tree_dep, storage_dep, zab_dep, core_dep, config_dep, datadir_dep, peer_dep, secure_headers, qnet_headers, recipes_dep, public_dep, xxhash_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
