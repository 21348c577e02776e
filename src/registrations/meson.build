# What programs have registered in ZooKeeper, as the endpoints of Services.
sources = files('drain_set.c', 'dubbo_ports.c', 'dubbo_providers.c', 'gather.c', 'joined.c', 'listed.c', 'markers.c', 'ports.c',
  'registration.c', 'roster.c', 'rules.c', 'stored_rules.c', 'sync_source.c')
# What sync writes for other frameworks.
sources += files('copy_weights.c', 'dubbo_consumers.c', 'dubbo_rule_text.c', 'dubbo_rules.c', 'joined_choice.c', 'joined_copies.c')
# Sync's report about rules and drains.
sources += files('findings.c', 'findings_join.c', 'name_report.c', 'status_writer.c')
# quoll drain and quoll weight.
sources += files('change.c', 'change_effect.c', 'cluster.c', 'drains.c', 'drains_consent.c', 'drains_list.c', 'host_target.c',
  'stored_name.c', 'weights.c', 'weights_join.c', 'weights_list.c', 'weights_target.c')
uses = [base_dep, public_dep, client_dep, znodes_dep, registry_dep, discovery_dep, kube_dep, sync_dep, jansson_dep, xxhash_dep]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
