"""Reserves disk space with which PostgreSQL can start again after its disk has filled.

Apps would use up a released reserve at once, so they cannot write until it is complete again.
Its files have blocks but no length, so backups and copies of the volume do not grow.
"""

import os
import shutil
import signal
from contextlib import suppress
from pathlib import Path

from diegod.database_tools import system
from diegod.database_tools.layout import FULL_DISK_BYTES, VOLUME

_PART_BYTES = 48 << 20
#: The second part is for a session that overrides the setting, or another user of the disk.
_PARTS = (Path(VOLUME, "reserve.1"), Path(VOLUME, "reserve.2"))
_READ_ONLY = Path(VOLUME, "read-only.conf")


def _is_allocated(part: Path) -> bool:
    return part.exists() and part.stat().st_blocks * 512 >= _PART_BYTES


def _missing_parts() -> list[Path]:
    is_small = shutil.disk_usage(VOLUME).total < 1 << 30
    return [each for each in _PARTS[: 1 if is_small else None] if not _is_allocated(each)]


def _shortfall_bytes() -> int:
    wanted = len(_missing_parts()) * _PART_BYTES + FULL_DISK_BYTES
    return max(0, wanted - shutil.disk_usage(VOLUME).free)


def _needed_part() -> Path | None:
    is_full = shutil.disk_usage(VOLUME).free < FULL_DISK_BYTES
    return next(filter(_is_allocated, _PARTS), None) if is_full else None


def stop_after_crash(pid_file: Path) -> None:
    """Stop a server that restarts its processes on a full disk. Runs forever.

    Its recovery can succeed, but each larger write would crash it again, even DROP TABLE.
    """
    known = ""
    while True:
        with suppress(OSError, ValueError):  # it has exited
            pid, *_, shared_memory, _ = pid_file.read_text("utf-8").splitlines()
            if known and shared_memory != known and _needed_part():  # each crash replaces it
                os.kill(int(pid), signal.SIGQUIT)
            known = shared_memory
        system.sleep(1)


def release() -> bool:
    """Release a part if the disk is full, and return whether it did. The server must be stopped."""
    if (part := _needed_part()) is None:
        return False
    part.unlink()
    system.log("the disk is full, so the server uses its reserve, and apps cannot write")
    with suppress(OSError):  # the next call releases another part
        system.write_file(str(_READ_ONLY), "default_transaction_read_only = on\n")
    return True


def settings() -> dict[str, str]:
    return {"include_if_exists": str(_READ_ONLY)} if _READ_ONLY.exists() else {}


def refill() -> bool:
    """Complete the reserve if there is space. Return True if the server must reload `settings`."""
    if _shortfall_bytes():
        return False
    for part in _missing_parts():
        with suppress(system.DatabaseToolError):  # some file systems cannot reserve space
            part.touch()
            system.run("fallocate", "--keep-size", f"--length={_PART_BYTES}", str(part))
    if was_read_only := _READ_ONLY.exists():
        _READ_ONLY.unlink()
        system.log("the disk has free space again, so apps can write")
    return was_read_only


def needed_bytes() -> int:
    """Return how much more space must be free until apps can write, or 0 if they can."""
    return max(1, _shortfall_bytes()) if _READ_ONLY.exists() else 0
