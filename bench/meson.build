# Measurements are programs, never tests.
executable('tree_bench', 'tree_bench.c', dependencies: [any_dep, tree_dep])
executable('tcp_load', 'tcp_load.c')
executable('floor', 'floor.c')
