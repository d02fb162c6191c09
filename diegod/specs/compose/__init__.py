"""Converts Compose files to definitions and back, and reports how each field was converted.

Pure except for `machine_files.py`, which reads the local files that a Compose file refers to. Does
not belong here: storing definitions, and building images (`diegod.deploy.compose`).
"""
