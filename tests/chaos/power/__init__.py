"""Recovery from power failures. The program is run.py."""
