"""Replicated volumes on a cell: primaries, replicas, and the changes between these roles."""
