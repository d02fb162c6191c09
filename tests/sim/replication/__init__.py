"""Replicated volumes in the whole-cluster simulation. Only btrfs and the fence are simulated."""
