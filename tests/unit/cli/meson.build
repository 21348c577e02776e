names = ['commands', 'config_format', 'flag_file', 'flags', 'reload_note', 'txn_text']
