# The shell: threads, client sockets, four-letter words, metrics.
sources = files('auditlog.c', 'conn.c', 'corethread.c', 'fullness.c', 'reclaim.c', 'host.c', 'leases.c', 'listen.c', 'logthread.c',
  'net.c', 'outbox.c', 'passed_reads.c', 'readerthread.c', 'refusals.c',
  'server.c', 'snapthread.c', 'transport.c', 'treelock.c', 'admin/command_answers.c',
  'admin/commands.c', 'admin/fourletter.c', 'admin/inspect.c', 'admin/metrics.c', 'admin/peer_figures.c',
  'admin/window.c')
sources += files('client_eviction.c', 'client_memory.c', 'client_queue.c', 'memory_rules.c', 'conn_admit.c', 'conn_input.c', 'trimthread.c')
sources += files('backlog.c', 'conn_batch.c', 'conn_output.c', 'disk_space.c', 'heap_trim.c', 'snapshot_pace.c', 'space_plan.c')
sources += files('admin/inspection.c', 'admin/listings.c', 'admin/reporter.c')
sources += files('admin/privileges.c', 'admin/quota_metrics.c', 'admin/top.c', 'admin/traffic.c', 'admin/traffic_summary.c')
uses = [base_dep, jute_dep, tree_dep, zab_dep, storage_dep, core_dep, secure_dep, config_dep, datadir_dep, qnet_dep, peer_dep, uv_dep, jansson_dep,
  threads_dep]
# As the reference prints it, in the answer of srvr; SOURCE_DATE_EPOCH makes builds repeatable.
build_date = run_command('sh', '-c', 'date -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}" "+%Y-%m-%d %H:%M UTC"',
                         check: true).stdout().strip()
arguments = ['-DQUOLL_BUILD_DATE="@0@"'.format(build_date)]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
