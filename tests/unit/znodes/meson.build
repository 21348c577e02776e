names = ['acl_list', 'archive', 'archive_size', 'exclude', 'find_filter', 'inherit_acl', 'protection']
