names = ['backlog', 'conn_limits', 'figures', 'heap_trim', 'inbox', 'jobs', 'privileges', 'snapshot_pace', 'space_plan', 'traffic', 'treelock', 'wire']
unit += jansson_dep
