"""Describes records as fields, tables and explanations, for the CLI and the dashboard.

Does not belong here: printing, and requests that change the cluster.
"""
