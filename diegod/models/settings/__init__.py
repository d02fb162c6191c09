"""Cluster-wide settings: their keys, and the rules of grants and of host path locations."""
