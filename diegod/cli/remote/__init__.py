"""Finds the machines of a cluster, and runs shell scripts on them over SSH."""
