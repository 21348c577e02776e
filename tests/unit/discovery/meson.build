names = ['loopback', 'resolve', 'revindex', 'select', 'table', 'table_model', 'target']
