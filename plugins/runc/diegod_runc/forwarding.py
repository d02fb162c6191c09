"""Enables IP forwarding for containers, and restores it when the last cell is done.

All cells on a host need the setting, even those with their own run directories, so they share one
directory. Each cell leaves a marker file next to a record of the original value, and the last one
to leave restores that value. A reboot clears both the directory and the setting. Every step holds
one lock file. The setting belongs to a network namespace, so a cell outside the host's namespace
uses its own directory.
"""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TextIO

_FOLDER = Path("/run/diegod/ip_forward")
_LOCK = "lock"
_SETTING = Path("/proc/sys/net/ipv4/ip_forward")
#: The kernel has it only in the initial network namespace.
_HOST_ONLY_SETTING = Path("/proc/sys/net/core/netdev_max_backlog")


def directory_of_namespace(name: str = _FOLDER.name) -> Path:
    if _HOST_ONLY_SETTING.exists():
        return _FOLDER.with_name(name)
    return _FOLDER.with_name(f"{name}-{os.stat('/proc/self/ns/net').st_ino}")


class Forwarding:
    """`lives` tells whether an owner, by its short id, is still there: some never say goodbye."""

    def __init__(
        self, lives: Callable[[str], bool], folder: Path | None = None, setting: Path = _SETTING
    ) -> None:
        self._lives = lives
        self._folder = folder or directory_of_namespace()
        self._name = self._folder.name.partition("-")[0]  # without the namespace
        self._setting = setting

    def need(self, owner: str) -> bool:
        """Switch it on if it is off, and remember who needs it. Whether this host was no router:
        then it must not become one by this, but for containers."""
        with self._locked():
            found_off = self._folder / "was-0"
            if self._setting.read_text().strip() == "0":
                found_off.touch()
                self._setting.write_text("1")
            self._adopt_mark_of_host_directory(owner)
            self._mark(owner).touch()
            return found_off.exists()

    def is_on(self) -> bool:
        return self._setting.read_text().strip() != "0"

    def is_needed_by(self, owner: str) -> bool:
        """In any network namespace."""
        return any(self._folder.parent.glob(f"{self._name}*/owner-{owner}"))

    def leave(self, owner: str) -> None:
        """The owner doesn't need it any more. With the last one the folder goes."""
        for mark in list(self._folder.parent.glob(f"{self._name}-*/owner-{owner}")):
            if mark.parent != self._folder:
                Forwarding(self._lives, mark.parent)._forget(owner)
        with self._locked():
            self._mark(owner).unlink(missing_ok=True)
            if self._needed():
                return
            found_off = self._folder / "was-0"
            if found_off.exists():
                self._setting.write_text("0")
                found_off.unlink()
            self._remove_folder()

    def _adopt_mark_of_host_directory(self, owner: str) -> None:
        """Older releases used the host's directory in every namespace."""
        host = Forwarding(self._lives, self._folder.with_name(self._name))
        if host._folder != self._folder and host._mark(owner).exists():
            if (host._folder / "was-0").exists():
                (self._folder / "was-0").touch()
            host._forget(owner)

    def _forget(self, owner: str) -> None:
        """Remove a mark without changing the setting, which is that of another namespace."""
        with self._locked():
            self._mark(owner).unlink(missing_ok=True)
            if not any(self._folder.glob("owner-*")):
                (self._folder / "was-0").unlink(missing_ok=True)
                self._remove_folder()

    def _remove_folder(self) -> None:
        """Under the lock, which goes with it; the folder above may be somebody's."""
        (self._folder / _LOCK).unlink()
        with suppress(OSError):
            self._folder.rmdir()
            self._folder.parent.rmdir()

    def _needed(self) -> bool:
        owners = [mark.name.removeprefix("owner-") for mark in self._folder.glob("owner-*")]
        for owner in owners:
            if not self._lives(owner):
                self._mark(owner).unlink(missing_ok=True)
        return any(self._lives(owner) for owner in owners)

    def _mark(self, owner: str) -> Path:
        return self._folder / f"owner-{owner}"

    @contextmanager
    def _locked(self) -> Iterator[None]:
        while (lock := self._lock_file()) is None:
            continue
        with lock:
            yield

    def _lock_file(self) -> TextIO | None:
        """Open and locked; None when the last owner has just removed it."""
        try:
            self._folder.mkdir(parents=True, exist_ok=True)
            lock = (self._folder / _LOCK).open("w")
        except (FileNotFoundError, FileExistsError):  # the last: mkdir met it, and then it was gone
            return None
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.fstat(lock.fileno()).st_nlink:
            return lock
        lock.close()
        return None
