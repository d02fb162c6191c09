"""The disk space that builds must leave free."""

from dataclasses import dataclass
from pathlib import Path

from diegod.cellruntime.images.tools import free_bytes


@dataclass(frozen=True)
class BuildReserve:
    directory: Path
    size_bytes: int

    @property
    def cleanup_bytes(self) -> int:
        """The free space that the cell tries to maintain during a build, by deleting caches."""
        return self.size_bytes * 3 // 2

    @property
    def reason(self) -> str:
        return (
            f"out of disk: a build must leave {self.size_bytes >> 20} MB of the cell's disk free"
            " for databases and volumes. Free up disk space (see diegod df), or enlarge the disk"
        )

    def spare_bytes(self) -> int:
        """Return how much builds may still write. It is negative if they must stop."""
        return free_bytes(self.directory) - self.size_bytes
