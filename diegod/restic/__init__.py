"""Runs restic, for BBS members, cells and the command line."""
