names = ['backlog', 'figures', 'inbox', 'jobs', 'snapshot_pace', 'traffic', 'treelock', 'wire']
unit += jansson_dep
