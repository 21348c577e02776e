names = ['cache', 'connstr', 'outage', 'session', 'silence', 'thread', 'watches']
unit += secure_dep
