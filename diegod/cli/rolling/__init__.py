"""Restarts the machines of a cluster one at a time, for upgrades, reboots and plugins."""
