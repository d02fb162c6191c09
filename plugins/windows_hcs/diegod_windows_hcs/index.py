"""Indexes a cell's containers by handle, and builds their names on the host.

`<state>/containers/<name>.json` records each handle and its directory.
"""

import hashlib
import shutil
from pathlib import Path

from diegod.contracts.backend import BackendError, Owner
from diegod_windows_hcs.records import HcsFiles, read, write
from diegod_windows_hcs.waiting import pause

_DIGEST_CHARS = 12
#: Removal is retried, because Windows cannot remove a file that is still open.
_TRIES, _PAUSE_S = 100, 0.01


class Index:
    """The cell's containers, by handle. Names include a digest, because Windows ignores case."""

    def __init__(self, state_dir: Path, owner: Owner) -> None:
        self._directory = state_dir / "containers"
        self._owner = owner

    def system_id(self, handle: str) -> str:
        """Return the container's HCS ID, which is unique across all cells on this host."""
        key = f"{self._owner.cluster_id}\0{self._owner.cell_id}\0{handle}".encode()
        return f"{handle}.{hashlib.sha256(key).hexdigest()[:_DIGEST_CHARS]}"

    @staticmethod
    def handle(system_id: str) -> str:
        return system_id[: -_DIGEST_CHARS - 1]

    @property
    def owner(self) -> str:
        """The owner name that is given to Windows for this cell's containers."""
        key = f"{self._owner.cluster_id}\0{self._owner.cell_id}".encode()
        return f"diegod-{hashlib.sha256(key).hexdigest()[:_DIGEST_CHARS]}"

    def add(self, handle: str, directory: Path) -> None:
        self._directory.mkdir(parents=True, exist_ok=True)
        where = str(directory.absolute())
        write(self._path(handle), {"handle": handle, "directory": where})

    def files(self, handle: str) -> HcsFiles | None:
        """Return a container's files, or None if it does not exist."""
        entry = read(self._path(handle))
        return HcsFiles(Path(entry["directory"])) if entry else None

    def handles(self) -> list[str]:
        entries = (read(path) for path in self._directory.glob("*.json"))
        return sorted(entry["handle"] for entry in entries if entry)

    def remove(self, handle: str) -> None:
        _unlink(self._path(handle))

    def _path(self, handle: str) -> Path:
        return self._directory / f"{self.system_id(handle)}.json"


def remove(hcs_files: HcsFiles) -> None:
    """Remove all of a container's files except the log, which the cell manages."""
    for _ in range(_TRIES):
        shutil.rmtree(hcs_files.hcs_dir, ignore_errors=True)
        if not hcs_files.hcs_dir.exists():
            return
        pause(_PAUSE_S)
    raise BackendError(f"cannot remove {hcs_files.hcs_dir}: it is still in use")


def _unlink(path: Path) -> None:
    for _ in range(_TRIES):
        try:
            path.unlink(missing_ok=True)
            return
        except PermissionError:
            pause(_PAUSE_S)
    path.unlink(missing_ok=True)
