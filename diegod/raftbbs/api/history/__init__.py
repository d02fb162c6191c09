"""Merges the history of metrics from cells and routers."""
