names = ['backup_lineage', 'backup_pruning', 'commands', 'config_format', 'flag_file', 'flags', 'reload_note', 'txn_text']
unit += declare_dependency(link_args: '-Wl,--wrap=backup_save')
