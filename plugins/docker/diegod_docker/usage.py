"""Converts the Docker Engine's statistics to a container's resource usage.

This module does no I/O.
"""

from collections.abc import Mapping
from typing import Any

from diegod.contracts.exec import Usage


def parse_usage(stats: Mapping[str, Any]) -> Usage | None:
    """Convert a `/containers/ID/stats` response. Return None if the container is not running."""
    memory = stats["memory_stats"]
    if "usage" not in memory:
        return None
    counters = memory["stats"]  # the keys differ between cgroup v1 and v2
    files = counters.get("total_inactive_file", counters.get("inactive_file", 0))
    disks = stats["blkio_stats"].get("io_service_bytes_recursive") or []
    read, written = (
        sum(disk["value"] for disk in disks if disk["op"].lower() == kind)
        for kind in ("read", "write")
    )
    return Usage(
        memory_bytes=max(0, memory["usage"] - files),
        cpu_ns=stats["cpu_stats"]["cpu_usage"]["total_usage"],
        processes=stats["pids_stats"].get("current", 0),
        read_bytes=read if disks else None,
        written_bytes=written if disks else None,
    )
