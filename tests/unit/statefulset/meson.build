names = ['claims', 'founding', 'guard', 'pod', 'restore_state', 'round']
unit += jansson_dep
