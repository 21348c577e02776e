names = ['cache', 'connstr', 'session', 'silence', 'thread', 'watches']
unit += secure_dep
