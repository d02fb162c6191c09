"""Gives a plugin's tools the private interfaces of an engine. As a program, it imports a dump."""

import json
import os
import signal
import sys
from collections.abc import Mapping
from importlib import import_module
from typing import Any

from diegod.database_tools import layout, system
from diegod.database_tools.api import EngineTools, NotEmptyError, PartialImportError
from diegod.database_tools.dump_packing import detect_packing, unpacked_text
from diegod.database_tools.export_archive import Upload, read_upload
from diegod.database_tools.guest_locks import remove_abandoned_guests
from diegod.database_tools.pipes import read_frames

_TOOLS: EngineTools = import_module(layout.PLUGIN_MODULE).tools
STOP_SIGNAL = signal.SIGTERM
prepare, set_roles, remove_role = _TOOLS.prepare, _TOOLS.set_roles, _TOOLS.remove_role


def accepts_writes() -> bool:
    try:
        return _TOOLS.accepts_writes()
    except system.DatabaseToolError:
        return False


def set_up(passwords: Mapping[str, str]) -> None:
    """`prepare` has applied the passwords."""


def measure() -> dict[str, Any]:
    remove_abandoned_guests(remove_role)
    return _TOOLS.measure()


def measure_activity() -> dict[str, Any]:
    raise system.DatabaseToolError("it is part of `measure`")


def repair() -> bool:
    return False


def check(settings: Mapping[str, str], memory_mb: int) -> None:
    _TOOLS.check_settings(settings, memory_mb)


def finish() -> None:
    """A restart applies all settings."""


def unrecorded() -> dict[str, str]:
    return {}


def main(only: str = "") -> int:
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    host, password = os.environ["DATABASE_HOST"], os.environ.pop("DATABASE_PASSWORD")
    try:
        tables, skipped = _load(host, password, read_upload(read_frames(0), detect_packing, only))
    except NotEmptyError:
        return layout.HAS_TABLES
    except system.DatabaseToolError as error:
        system.log(str(error))
        return 1 if isinstance(error, PartialImportError) else layout.LOAD_FAILED
    result = {"tables": tables, "skipped": dict(skipped)}
    system.write_file(layout.IMPORT_RESULT_FILE, json.dumps(result))
    return 0


def _load(host: str, password: str, upload: Upload) -> tuple[int, Mapping[str, int]]:
    dumps = map(unpacked_text, upload.dumps)
    if len(upload.names) == 1:
        return _TOOLS.import_dump(host, password, next(dumps), upload.only)
    if not hasattr(_TOOLS, "import_databases"):
        raise system.DatabaseToolError(
            "the engine's plugin cannot import several databases at once. Upgrade it, or select "
            f"one with --only: {', '.join(upload.names)}"
        )
    return _TOOLS.import_databases(host, password, upload.names, dumps)


if __name__ == "__main__":
    system.run_main(main)
