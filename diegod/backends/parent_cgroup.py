"""Limits the memory of the cgroup that contains all of a backend's containers."""

from diegod.oci.parent_cgroup import limit_memory, remove_empty

__all__ = ["limit_memory", "remove_empty"]
