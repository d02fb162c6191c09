"""Records which container uses which slot, as one symbolic link each: `leases/SLOT -> HANDLE`.

A slot is the number of a container's IP address in the subnet. Creating a symbolic link is atomic:
it either succeeds or finds the slot taken. So no lock is needed, and a crash cannot leave a partial
lease. (CNI's host-local plugin uses one file per address for the same reason.)
"""

import os
import shutil
from contextlib import suppress
from pathlib import Path


class Leases:
    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def open(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True)

    def take(self, slot: int, handle: str) -> bool:
        """Lease the slot to `handle`. Return False if it is already leased."""
        try:
            os.symlink(handle, f"{self._directory}/{slot}")
        except FileExistsError:
            return False
        return True

    def release(self, slot: int) -> None:
        with suppress(FileNotFoundError):
            (self._directory / str(slot)).unlink()

    def slots(self) -> set[int]:
        try:
            return {int(name) for name in os.listdir(self._directory) if name.isdigit()}
        except FileNotFoundError:
            return set()

    def all(self) -> dict[int, str]:
        """Return the handle that holds each leased slot."""
        slots = sorted(self.slots())
        return {slot: handle for slot in slots if (handle := self._holder(slot)) is not None}

    def slots_of(self, handle: str) -> list[int]:
        return [slot for slot, holder in self.all().items() if holder == handle]

    def clear(self) -> None:
        if self._directory.exists():
            shutil.rmtree(self._directory)

    def _holder(self, slot: int) -> str | None:
        try:
            return os.readlink(f"{self._directory}/{slot}")
        except FileNotFoundError:  # the lease was just released
            return None
