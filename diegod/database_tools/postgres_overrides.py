"""Implements `overrides.OverridesModule` for PostgreSQL."""

import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from diegod.database_tools import system
from diegod.database_tools.configuration import listed_extensions, listed_settings
from diegod.database_tools.extensions import create_extensions
from diegod.database_tools.layout import MEMBER_FILE, MEMBER_OVERHEAD_MB, PGDATA, RUNTIME
from diegod.database_tools.postgres_settings import server_settings
from diegod.database_tools.setting_rules import postgres_objection
from diegod.database_tools.sql import query

_ALTERED = Path(PGDATA, "postgresql.auto.conf")
#: Those of `ALTER SYSTEM` and of Patroni, even if they wait for a restart. The last one applies.
_IN_VOLUME = f"""
    select json_object_agg(lower(name), file.setting order by seqno)
        from pg_file_settings file left join pg_settings using (name)
        where starts_with(file.sourcefile, '{PGDATA}/') and (file.sourcefile = '{_ALTERED}'
            or file.setting is distinct from boot_val)
"""


def check(settings: Mapping[str, str], memory_mb: int) -> None:
    memory_mb -= MEMBER_OVERHEAD_MB * Path(MEMBER_FILE).exists()
    complete = server_settings(memory_mb, 0) | dict(settings)
    shared_mb = int(_dry_run(complete, "-C", "shared_memory_size"))
    if shared_mb > memory_mb * 3 // 4:
        raise system.DatabaseToolError(
            f"PostgreSQL would need {shared_mb} MB of shared memory, which is more than three "
            f"quarters of its {memory_mb} MB. Lower the settings, or raise -m"
        )


def require_startable(settings: Mapping[str, str]) -> None:
    """Raise DatabaseToolError if only an operator's settings would prevent a start."""
    if not listed_settings():
        return
    try:
        _dry_run({}, "--check")
    except (system.DatabaseToolError, OSError):  # the data files are missing or damaged
        return
    _dry_run(settings, "-C", "shared_memory_size")  # it loads the libraries
    _dry_run(settings, "--check")  # it allocates the memory


def _dry_run(settings: Mapping[str, str], *mode: str) -> str:
    """Run the first steps of a start on a copy of the control file. Raises DatabaseToolError."""
    with TemporaryDirectory(dir=RUNTIME) as directory:
        for name in ("global", "pg_notify", "pg_dynshmem"):
            Path(directory, name).mkdir()
        for name in ("postgresql.conf", _ALTERED.name):
            Path(directory, name).touch()
        for file in ("PG_VERSION", "global/pg_control"):
            shutil.copy(Path(PGDATA, file), Path(directory, file))
        options = (f"--{name}={value}" for name, value in settings.items())
        return system.run("postgres", *mode, "-D", directory, *options, "--log_line_prefix=")


def replace_altered() -> None:
    """Before a start, remove each `ALTER SYSTEM` that would override an operator's setting."""
    lines = _ALTERED.read_text("utf-8").splitlines(keepends=True) if _ALTERED.exists() else []
    names = listed_settings()
    others = [each for each in lines if each.partition("=")[0].strip().lower() not in names]
    if others != lines:
        system.write_file(str(_ALTERED), "".join(others))


def finish() -> None:
    create_extensions(listed_extensions())
    if Path(MEMBER_FILE).exists():  # a standby cannot start with lower limits than its primary had
        system.run("patronictl", "restart", "db", "--role=primary", "--pending", "--force")


def unrecorded() -> dict[str, str]:
    found: dict[str, str] = json.loads(query(_IN_VOLUME) or "{}")
    listed = listed_settings()
    return {
        name: value
        for name, value in found.items()
        if listed.get(name) != value and not postgres_objection(name, value)
    }
