"""Implements `engine.EngineModule` for Valkey."""

import shutil
import signal
from collections.abc import Mapping
from pathlib import Path
from threading import Thread
from typing import Any

from diegod.database_tools import system, valkey_damage, valkey_overrides
from diegod.database_tools.configuration import listed_settings, stored_passwords
from diegod.database_tools.guest_locks import remove_abandoned_guests
from diegod.database_tools.layout import (
    FULL_DISK_BYTES,
    READY_FILE,
    RUNTIME,
    VALKEY_DIRECTORY,
    max_memory_mb,
)
from diegod.database_tools.valkey_cli import call
from diegod.database_tools.valkey_connections import HeldConnection
from diegod.database_tools.valkey_roles import access_rule, remove_role

STOP_SIGNAL = signal.SIGTERM
_HELD = HeldConnection()
measure_activity = _HELD.measure


def prepare() -> list[str]:
    Path(VALKEY_DIRECTORY).mkdir(exist_ok=True)
    lines = (
        f"dir {VALKEY_DIRECTORY}",
        "appendonly yes",
        "appendfsync always",  # with everysec, a reply can precede the write to the file
        'save ""',
        f"maxmemory {max_memory_mb(system.memory_limit_mb())}mb",
        "maxmemory-policy noeviction",  # a queue must not lose jobs
        # Valkey replays transactions and scripts as this user, who cannot log in.
        "user default reset off ~* &* +@all",
        *(f"user {access_rule(*each)}" for each in stored_passwords().items()),
        *valkey_overrides.config_lines(listed_settings()),
    )
    system.write_file(f"{RUNTIME}/valkey.conf", "\n".join(lines))
    return ["valkey-server", f"{RUNTIME}/valkey.conf"]


def repair() -> bool:
    return not Path(READY_FILE).exists() and valkey_damage.repair()


def accepts_writes() -> bool:
    try:
        return _info()["loading"] == "0"
    except system.DatabaseToolError:
        return False


def set_up(passwords: Mapping[str, str]) -> None:
    """Continue in a new append-only file. The configuration already has the roles.

    After a power cut, Valkey 8.1 can leave an unfinished transaction at the end of the old file.
    The next start would discard all later writes as a part of it.
    """
    valkey_overrides.remember_settings()
    Thread(target=_HELD.keep_admitting, daemon=True).start()
    _rewrite()


def _rewrite() -> None:
    try:
        call("BGREWRITEAOF")
    except system.DatabaseToolError as error:  # the report has it, and reads must still work
        system.log(f"cannot rewrite the append-only file: {error}")


def _info() -> dict[str, str]:
    return dict(line.partition(":")[::2] for line in call("INFO").splitlines())


def _is_at_data_limit() -> bool:
    """Send a write that changes nothing. Raises DatabaseToolError if it fails for another cause."""
    try:
        call("SETRANGE", "diegod:write-check", "0", "")
    except system.DatabaseToolError as error:
        if str(error).split()[0] != "OOM":  # the error's code
            raise
        return True
    return False


def measure() -> dict[str, Any]:
    remove_abandoned_guests(remove_role)
    is_full, info = _is_at_data_limit(), _info()
    used, limit = int(info["used_memory"]), int(info["maxmemory"])
    cannot_rewrite = info["aof_last_bgrewrite_status"] != "ok"
    # Valkey does not repeat it, and exits if a new attempt leaves no space for a write.
    has_space = shutil.disk_usage(VALKEY_DIRECTORY).free > used + FULL_DISK_BYTES
    if cannot_rewrite and has_space and info["aof_rewrite_in_progress"] == "0":
        _rewrite()
    percent = 100 * used // limit if limit and info["maxmemory_policy"] == "noeviction" else 0
    return {
        "data_bytes": used,
        "memory_percent": max(percent, 100 if is_full else 0),
        "cannot_rewrite": cannot_rewrite,
        "unrecorded_settings": " ".join(sorted(valkey_overrides.unrecorded())),
    }
