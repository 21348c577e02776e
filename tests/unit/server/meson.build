names = ['admin_access', 'backlog', 'client_access', 'conn_limits', 'figures', 'heap_trim', 'inbox', 'jobs', 'memory_rules', 'privileges', 'snapshot_pace', 'space_plan', 'traffic', 'treelock', 'wire']
unit += [jansson_dep, pki_dep]
support = static_library('server_guarded', 'guarded.c', dependencies: unit)
