"""Quoll beside Apache ZooKeeper, under the same troubles. The program is run.py."""
