"""Misbehaving applications beside well-behaved clients. The program is run.py."""
