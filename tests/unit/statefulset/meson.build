names = ['claims', 'founding', 'guard', 'pinned_tls', 'pod', 'restore_state', 'round', 'stuck_pods', 'volume']
unit += jansson_dep
unit += [ssl_dep, tls_dep]
unit += declare_dependency(link_args: '-Wl,--wrap=kube_call')
