names = ['claims', 'founding', 'pod']
unit += jansson_dep
