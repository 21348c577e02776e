names = ['convert', 'desired', 'dubbo', 'formats', 'identity', 'inherit_acl', 'plan']
defines = ['-DFIXTURES="@0@"'.format(fixtures / 'kube')]
