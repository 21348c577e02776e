# Parses the command line and prints. Each family of commands has a folder, and no family includes another.
# The executable is made at the top so that it is build/quoll.
sources = files(
  'admin_get.c',
  'child.c',
  'commands.c',
  'compressed_name.c',
  'flag_file.c',
  'flags.c',
  'help.c',
  'output.c',
  'registry_flags.c',
  'suggest.c',
  'variable_lists.c',
  'zk.c',
)
sources += files(
  'admin/backup.c',
  'admin/backup_lineage.c',
  'admin/backup_series.c',
  'admin/cmd_ensemble.c',
  'admin/cmd_snapshot.c',
  'admin/cmd_status.c',
  'admin/cmd_top.c',
  'admin/cmd_txnlog.c',
  'admin/restore_job.c',
  'admin/screen.c',
  'admin/survey_text.c',
  'admin/txn_text.c',
)
sources += files(
  'config/cmd_config.c',
  'config/cmd_config_get.c',
  'config/cmd_config_import.c',
  'config/cmd_config_put.c',
  'config/cmd_config_render.c',
  'config/cmd_config_run.c',
  'config/cmd_config_status.c',
  'config/cmd_config_watch.c',
  'config/config_file.c',
  'config/config_format.c',
  'config/config_names.c',
  'config/config_parse.c',
  'config/config_document.c',
  'config/config_profiles.c',
  'config/config_release.c',
  'config/config_zk.c',
  'config/follow.c',
  'config/program.c',
  'config/reload_note.c',
)
sources += files(
  'lock/cmd_elect.c',
  'lock/cmd_lock.c',
  'lock/cmd_member.c',
  'lock/hold.c',
  'lock/lock_list.c',
  'lock/member_list.c',
)
sources += files(
  'serve/cmd_console.c',
  'serve/cmd_dns.c',
  'serve/cmd_etcd.c',
  'serve/cmd_proxy.c',
  'serve/cmd_publish.c',
  'serve/cmd_server.c',
  'serve/cmd_sync.c',
  'serve/cmd_up.c',
  'serve/cmd_xds.c',
  'serve/proxy_status.c',
  'serve/serve.c',
)
sources += files(
  'services/cmd_resolve.c',
  'services/cmd_services.c',
  'services/lookup.c',
)
sources += files(
  'shell/arguments.c',
  'shell/cmd_completion.c',
  'shell/cmd_shell.c',
  'shell/guests.c',
  'shell/java_client.c',
  'shell/posix_words.c',
  'shell/zkcli_main.c',
)
sources += files(
  'testing/bench_report.c',
  'testing/cmd_bench.c',
  'testing/cmd_sim.c',
)
sources += files(
  'znode/acl_argument.c',
  'znode/cmd_acl.c',
  'znode/cmd_cp.c',
  'znode/cmd_create.c',
  'znode/cmd_diff.c',
  'znode/cmd_export.c',
  'znode/cmd_find.c',
  'znode/cmd_get.c',
  'znode/cmd_grep.c',
  'znode/cmd_ls.c',
  'znode/cmd_mv.c',
  'znode/cmd_rm.c',
  'znode/cmd_set.c',
  'znode/cmd_stat.c',
  'znode/cmd_tree.c',
  'znode/cmd_watch.c',
  'znode/report.c',
  'znode/stored_source.c',
  'znode/tool.c',
)
uses = [base_dep, process_dep, jute_dep, zab_dep, tree_dep, storage_dep, config_dep, datadir_dep, secure_dep, public_dep, server_dep, client_dep, znodes_dep, shell_dep, recipes_dep, survey_dep, registry_dep, discovery_dep, template_dep, netfilter_dep, kube_dep, statefulset_dep, sync_dep, registrations_dep, publish_dep, proxy_dep, etcd_dep, console_dep, daemon_dep, bench_dep, sim_dep, ssl_dep, yamltree_dep, yaml_dep, jansson_dep, libcurl_dep, curl_headers]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
