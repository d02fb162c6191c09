"""Reads the backups of volumes, for their restore and their recovery."""
