"""Growth of the daemons under a long load. The program is run.py."""
