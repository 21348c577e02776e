names = ['acl_list', 'archive', 'exclude']
