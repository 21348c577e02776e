names = ['dubbo_ports', 'registration', 'requests']
