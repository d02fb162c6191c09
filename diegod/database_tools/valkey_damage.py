"""Repairs the end of Valkey's newest append-only file, but only if an operator accepts the loss.

Even zeros can have replaced acknowledged writes. The operator sets a variable, because a container
that crashes can run no command. Its value names one damage, so it never applies to a later one.
"""

import os
import shutil
import zlib
from contextlib import suppress
from pathlib import Path

from diegod.database_tools import system
from diegod.database_tools.layout import DAMAGED_DIRECTORY, REPAIR_VARIABLE, VALKEY_DIRECTORY

_MANIFEST = Path(VALKEY_DIRECTORY, "appendonlydir/appendonly.aof.manifest")


def repair() -> bool:
    """Return whether it has repaired the file. Raises ReportedError if that was not accepted."""
    if not _MANIFEST.exists():
        return False
    file = _MANIFEST.with_name(_MANIFEST.read_text("utf-8").splitlines()[-1].split()[1])
    found, repaired = file.stat(), Path(VALKEY_DIRECTORY, "repaired.aof")
    try:
        shutil.copyfile(file, repaired)
        with suppress(system.DatabaseToolError):  # the copy then has the same size
            system.run("valkey-check-aof", "--fix", str(repaired), given="y\n", timeout_s=None)
        if (readable_bytes := repaired.stat().st_size) == found.st_size:
            return False
    finally:
        repaired.unlink(missing_ok=True)
    damage_id = zlib.crc32(f"{file.name} {found.st_size} {found.st_mtime_ns}".encode())
    if os.environ.get(REPAIR_VARIABLE) != str(damage_id):
        size = found.st_size - readable_bytes
        damage = {"id": damage_id, "unreadable_bytes": size}
        raise system.ReportedError(
            f"the last {size} bytes of {file.name} are unreadable. `diegod db show` has the repair",
            {"damage": damage | {"is_only_zeros": _has_only_zeros(file, readable_bytes)}},
        )
    Path(DAMAGED_DIRECTORY).mkdir(exist_ok=True)
    shutil.copyfile(file, kept := f"{DAMAGED_DIRECTORY}/{damage_id}-{file.name}")
    system.run("sync", kept, DAMAGED_DIRECTORY, timeout_s=None)
    os.truncate(file, readable_bytes)
    system.log(f"removed the unreadable end of {file.name}. The damaged file is {kept}")
    return True


def _has_only_zeros(file: Path, offset: int) -> bool:
    with file.open("rb") as stream:
        stream.seek(offset)
        return not any(each.strip(b"\0") for each in iter(lambda: stream.read(1 << 20), b""))
