"""Enables IP forwarding for containers, and restores the sysctl when no cell needs it any more.

All cells on a host need the sysctl, even cells with different run directories, so they share one
directory. It holds a record of the original value and one marker file per cell. The cell that
removes the last marker restores the original value. A reboot clears both the directory and the
sysctl. Every operation holds the same lock file. The sysctl belongs to a network namespace, so a
cell outside the host's namespace uses a separate directory.
"""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TextIO

_DIRECTORY = Path("/run/diegod/ip_forward")
_LOCK = "lock"
_SETTING = Path("/proc/sys/net/ipv4/ip_forward")
#: The kernel has it only in the initial network namespace.
_HOST_ONLY_SETTING = Path("/proc/sys/net/core/netdev_max_backlog")


def directory_of_namespace(name: str = _DIRECTORY.name) -> Path:
    if _HOST_ONLY_SETTING.exists():
        return _DIRECTORY.with_name(name)
    return _DIRECTORY.with_name(f"{name}-{os.stat('/proc/self/ns/net').st_ino}")


class Forwarding:
    """An IP forwarding sysctl that all cells on a host share.

    Each cell that needs forwarding creates a marker file. A cell that crashes does not remove its
    marker, so `owner_exists` checks whether the cell with a given short ID still exists.
    """

    def __init__(
        self,
        owner_exists: Callable[[str], bool],
        directory: Path | None = None,
        setting: Path = _SETTING,
    ) -> None:
        self._owner_exists = owner_exists
        self._directory = directory or directory_of_namespace()
        self._name = self._directory.name.partition("-")[0]  # without the namespace
        self._setting = setting

    def need(self, owner: str) -> bool:
        """Enable forwarding, and record that the cell `owner` needs it.

        Return True if forwarding was off before any cell enabled it. The host must then forward
        only container traffic.
        """
        with self._locked():
            found_off = self._directory / "was-0"
            if self._setting.read_text().strip() == "0":
                found_off.touch()
                self._setting.write_text("1")
            self._migrate_marker(owner)
            self._marker(owner).touch()
            return found_off.exists()

    def is_on(self) -> bool:
        return self._setting.read_text().strip() != "0"

    def is_needed_by(self, owner: str) -> bool:
        """Return whether the cell `owner` is recorded as needing forwarding in any namespace."""
        return any(self._directory.parent.glob(f"{self._name}*/owner-{owner}"))

    def leave(self, owner: str) -> None:
        """Record that the cell `owner` no longer needs forwarding.

        If no other cell needs it, restore the sysctl and remove the shared directory.
        """
        for marker in list(self._directory.parent.glob(f"{self._name}-*/owner-{owner}")):
            if marker.parent != self._directory:
                Forwarding(self._owner_exists, marker.parent)._forget(owner)
        with self._locked():
            self._marker(owner).unlink(missing_ok=True)
            if self._is_still_needed():
                return
            found_off = self._directory / "was-0"
            if found_off.exists():
                self._setting.write_text("0")
                found_off.unlink()
            self._remove_directory()

    def _migrate_marker(self, owner: str) -> None:
        """Move the cell's marker file from the host namespace's directory to this namespace's.

        Older releases used the host namespace's directory in every network namespace.
        """
        host = Forwarding(self._owner_exists, self._directory.with_name(self._name))
        if host._directory != self._directory and host._marker(owner).exists():
            if (host._directory / "was-0").exists():
                (self._directory / "was-0").touch()
            host._forget(owner)

    def _forget(self, owner: str) -> None:
        """Remove a cell's marker file, but leave the sysctl, which is in another namespace."""
        with self._locked():
            self._marker(owner).unlink(missing_ok=True)
            if not any(self._directory.glob("owner-*")):
                (self._directory / "was-0").unlink(missing_ok=True)
                self._remove_directory()

    def _remove_directory(self) -> None:
        """Remove the lock file, the directory and its parent if empty. Call with the lock held."""
        (self._directory / _LOCK).unlink()
        with suppress(OSError):
            self._directory.rmdir()
            self._directory.parent.rmdir()

    def _is_still_needed(self) -> bool:
        owners = [marker.name.removeprefix("owner-") for marker in self._directory.glob("owner-*")]
        for owner in owners:
            if not self._owner_exists(owner):
                self._marker(owner).unlink(missing_ok=True)
        return any(self._owner_exists(owner) for owner in owners)

    def _marker(self, owner: str) -> Path:
        return self._directory / f"owner-{owner}"

    @contextmanager
    def _locked(self) -> Iterator[None]:
        while (lock := self._lock_file()) is None:
            continue
        with lock:
            yield

    def _lock_file(self) -> TextIO | None:
        """Open and lock the lock file. Return None if another cell has just removed the file."""
        try:
            self._directory.mkdir(parents=True, exist_ok=True)
            lock = (self._directory / _LOCK).open("w")
        # FileExistsError: the directory was removed during mkdir
        except (FileNotFoundError, FileExistsError):
            return None
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.fstat(lock.fileno()).st_nlink:
            return lock
        lock.close()
        return None
