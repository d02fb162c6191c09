"""Dry runs of the auction on a described cluster, to preview where workloads would be placed.

The simulation uses the brain's own auction code. Its command line is in `cli`.
"""
