names = ['cache', 'cache_restores', 'connstr', 'outage', 'session', 'silence', 'thread', 'watches']
unit += secure_dep
