names = ['map_spec', 'pool', 'proxy_protocol', 'ready', 'relay', 'udp_sessions']
