# What programs have registered in ZooKeeper, as the endpoints of Services.
sources = files('dubbo_ports.c', 'dubbo_providers.c', 'gather.c', 'joined.c', 'listed.c', 'ports.c', 'registration.c', 'roster.c',
  'rules.c', 'stored_rules.c', 'sync_source.c', 'weights.c', 'weights_join.c')
sources += files('copy_weights.c', 'joined_choice.c', 'joined_copies.c', 'markers.c')
sources += files('direct_callers.c', 'drain_cluster.c', 'drain_query.c', 'drain_set.c', 'drains.c', 'drains_effect.c',
  'drains_consent.c', 'drains_list.c', 'host_target.c', 'weights_target.c')
sources += files('dubbo_consumers.c', 'dubbo_rule_text.c', 'dubbo_rules.c')
uses = [base_dep, public_dep, client_dep, znodes_dep, registry_dep, discovery_dep, kube_dep, sync_dep, jansson_dep, xxhash_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
