"""Rejects combinations of volume mounts that could not fail over to the same point in time.

Each replicated directory has its own snapshots. After a failover, a database and its log in two
directories would be restored to different points in time. An unreplicated volume would stay on the
lost cell.
"""

from collections.abc import Callable, Iterable

from diegod.models.replication.directories import is_replicated
from diegod.v1.record_pb2 import Volume, VolumeUse


def combination_problem(
    uses: Iterable[VolumeUse], volume_of: Callable[[str], Volume | None]
) -> str:
    """Return why one workload cannot have these mounts, or "" if it can."""
    directories: dict[tuple[str, bool, int], bool] = {}
    for use in uses:
        volume = volume_of(use.volume)
        if volume is None or volume.domain != use.domain:
            volume = Volume()
        if use.written or not volume.shared:
            directories[use.volume, use.per_instance, use.index] = is_replicated(volume)
    replicated = next((key for key, found in directories.items() if found), None)
    other = next((key for key in directories if key != replicated), None)
    if replicated is None or other is None:
        return ""
    second = f"volume {other[0]}" if other[0] != replicated[0] else "another of its directories"
    return (
        f"replicated volume {replicated[0]} cannot be mounted together with {second}, because "
        "they would not fail over to the same instant. Use subpaths of one volume"
    )
