"""Limits the memory of the cgroup that contains all of a backend's containers (v1 and v2).

A path has the form of the OCI `cgroupsPath`, such as `/diegod/1a2b3c4d`. Both functions block.
"""

from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError

_ROOT = Path("/sys/fs/cgroup")
_MIB = 1024 * 1024


def limit_memory(path: str, memory_mb: int, root: Path = _ROOT) -> None:
    """Create the cgroup if necessary, and set its limit. Raise BackendError on failure."""
    try:
        if (root / "cgroup.controllers").exists():
            _limit_v2(root, path.strip("/"), memory_mb * _MIB)
        else:
            _limit_v1(root / "memory", path.strip("/"), memory_mb * _MIB)
    except OSError as error:
        raise BackendError(f"cannot limit the memory of cgroup {path}: {error.strerror}") from None


def _limit_v2(root: Path, path: str, limit_bytes: int) -> None:
    """Set the cgroup's `memory.max`, which requires the memory controller in every ancestor."""
    group = root
    for name in path.split("/"):
        (group / "cgroup.subtree_control").write_text("+memory")
        group /= name
        group.mkdir(exist_ok=True)
    (group / "memory.max").write_text(str(limit_bytes))


def _limit_v1(controller: Path, path: str, limit_bytes: int) -> None:
    """Set the cgroup's memory limit on cgroup v1.

    Before Linux 5.11, the limit covers child cgroups only if `use_hierarchy` is enabled.
    """
    controller.joinpath("memory.limit_in_bytes").stat()  # fails without the controller
    group = controller / path
    group.mkdir(parents=True, exist_ok=True)
    hierarchy = group / "memory.use_hierarchy"
    if hierarchy.read_text().strip() == "0":
        hierarchy.write_text("1")
    (group / "memory.limit_in_bytes").write_text(str(limit_bytes))


def remove_empty(path: str, root: Path = _ROOT) -> None:
    """Remove the cgroup from every hierarchy in which it exists and is empty."""
    if not root.is_dir():
        return
    for hierarchy in (root, *root.iterdir()):
        with suppress(OSError):
            (hierarchy / path.strip("/")).rmdir()
