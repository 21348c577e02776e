names = ['conntrack', 'rules']
