"""Texts and lookups about volumes, backups and routes that several command groups share.

Does not belong here: what the dashboard also shows (`diegod.views`), and output formats.
"""
