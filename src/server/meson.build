# The shell: threads, client sockets, four-letter words, metrics.
sources = files('auditlog.c', 'command_answers.c', 'commands.c', 'conn.c', 'corethread.c', 'fourletter.c', 'fullness.c', 'host.c', 'inspect.c',
  'listen.c', 'logthread.c', 'metrics.c', 'net.c', 'outbox.c', 'passed_reads.c', 'peer_figures.c', 'server.c', 'snapthread.c', 'transport.c',
  'treelock.c', 'window.c')
sources += files('privileges.c', 'top.c', 'traffic.c', 'traffic_summary.c')
uses = [base_dep, jute_dep, tree_dep, zab_dep, storage_dep, core_dep, secure_dep, config_dep, datadir_dep, qnet_dep, peer_dep, uv_dep, jansson_dep,
  threads_dep]
# As the reference prints it, in the answer of srvr; SOURCE_DATE_EPOCH makes builds repeatable.
build_date = run_command('sh', '-c', 'date -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}" "+%Y-%m-%d %H:%M UTC"',
                         check: true).stdout().strip()
arguments = ['-DQUOLL_BUILD_DATE="@0@"'.format(build_date)]
lib = static_library(module, sources, include_directories: headers, dependencies: uses, c_args: arguments, pic: true)
