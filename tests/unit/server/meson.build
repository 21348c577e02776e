names = ['backlog', 'figures', 'jobs', 'traffic', 'treelock', 'wire']
unit += jansson_dep
