names = ['drains', 'dubbo_consumers', 'dubbo_ports', 'dubbo_rule_text', 'findings', 'joined_choice', 'one_zone', 'registered_services', 'registration', 'roster', 'shares']
unit += [fake_zk_dep, declare_dependency(link_args: '-Wl,--wrap=hosts_expired,--wrap=hosts_lookup')]
