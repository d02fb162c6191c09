"""How much disk space a cell's builds and images leave for databases and other volumes.

The order matters. As a disk fills, the cell first evicts superseded images, and `diegod status`
then warns. Builds stop before pulls, so that a rollback still has space. Pulls stop before the cell
rejects workloads, and before a database stops archiving its WAL.
"""

_GB = 1 << 30
_MARGIN_MB_MAX = 512
_RESERVE_MB_MIN = 256


def warning_bytes(total_bytes: int) -> int:
    """Return the free space below which a database has the alarm `database_disk`."""
    return min(max(total_bytes // 10, 2 * _GB), total_bytes // 3, 20 * _GB)


def eviction_bytes(total_bytes: int) -> int:
    """Return the free space below which a cell evicts superseded images."""
    return 2 * warning_bytes(total_bytes)


def build_reserve_bytes(min_free_mb: int) -> int:
    return max(_RESERVE_MB_MIN, min_free_mb + min(min_free_mb, _MARGIN_MB_MAX)) << 20


def pull_reserve_bytes(min_free_mb: int) -> int:
    return max(_RESERVE_MB_MIN, min_free_mb + min(min_free_mb, _MARGIN_MB_MAX) // 2) << 20
