"""Initializes, configures and measures the server."""

import re
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from diegod.database_tools import api
from diegod_mariadb import activity, collations
from diegod_mariadb.importing import START_STATEMENTS, remove_unfinished_import
from diegod_mariadb.roles import start_statements
from diegod_mariadb.settings import OVERHEAD_MB, server_options
from diegod_mariadb.sql import ADMINISTRATOR, DATABASE, OWN_SESSION, SOCKET, literal, query

_DATA = Path(api.VOLUME, "mariadb")
#: A sort or an ALTER TABLE can need as much space as a table.
_TEMPORARY = Path(api.VOLUME, "mariadb-temporary")
_SERVER = ("/usr/sbin/mariadbd", "--no-defaults")


def prepare() -> list[str]:
    shutil.rmtree(_TEMPORARY, ignore_errors=True)
    _TEMPORARY.mkdir()
    if not _DATA.exists():
        _initialize()
    settings = api.listed_settings()
    _check_table_names(settings)
    # The server runs this file before it accepts connections, and exits if a statement fails.
    statements = [OWN_SESSION, f"create database if not exists {DATABASE}"]
    statements += [*start_statements(api.stored_passwords()), *START_STATEMENTS]
    statements += collations.start_statements(settings)
    api.write_file(f"{api.RUNTIME}/start.sql", "".join(f"{each};\n" for each in statements))
    return [
        *_SERVER,
        *server_options(api.memory_limit_mb(), settings),
        *(f"--datadir={_DATA}", f"--tmpdir={_TEMPORARY}", f"--socket={SOCKET}"),
        *(f"--init-file={api.RUNTIME}/start.sql", f"--pid-file={api.RUNTIME}/mariadb.pid"),
    ]


def _initialize() -> None:
    """Create the system tables. Django and others need those of the time zones."""
    new, zones = _TEMPORARY / "new", _TEMPORARY / "zones.sql"
    script = api.run("mariadb-tzinfo-to-sql", "--skip-write-binlog", "/usr/share/zoneinfo")
    zones.write_text(f"use mysql;\n{script}", "utf-8")
    api.run(
        *("mariadb-install-db", "--no-defaults", f"--datadir={new}", f"--extra-file={zones}"),
        *(f"--auth-root-socket-user={ADMINISTRATOR}", "--skip-test-db", "--skip-name-resolve"),
        *(each for each in server_options(OVERHEAD_MB, {}) if re.match("--(innodb|aria)", each)),
        timeout_s=None,
    )
    zones.unlink()
    api.run("sync", "--file-system", str(new), timeout_s=None)
    api.rename(str(new), str(_DATA))


def accepts_writes() -> bool:
    return query("select @@innodb_read_only") == [["0"]]


def measure() -> dict[str, Any]:
    remove_unfinished_import()
    size = 0
    for file in _DATA.glob(f"{DATABASE}*/*"):  # information_schema would open each table
        with suppress(FileNotFoundError):
            size += file.stat().st_size
    is_read_only = query("select @@read_only or @@global.transaction_read_only") == [["1"]]
    return {"data_bytes": size, "is_read_only": is_read_only, "activity": activity.measure()}


def check_settings(settings: Mapping[str, str], memory_mb: int) -> None:
    """Let the server's program parse the options. It reports a value that it would change."""
    _check_table_names(settings)
    with TemporaryDirectory(dir=_TEMPORARY) as empty:
        options = (*server_options(memory_mb, settings), f"--datadir={empty}")
        output = api.run("sh", "-c", '"$@" 2>&1 || true', "sh", *_SERVER, *options, "--help", "-v")
    if problems := re.findall(r"\[ERROR\] (.*)|\[Warning\] (option .* adjusted.*)", output):
        raise api.DatabaseToolError("".join(problems[0]))
    values = dict(re.findall(r"^([a-z-]+) +(\S.*)$", output, re.M))
    if int(values["innodb-buffer-pool-size"]) >> 20 > (limit_mb := memory_mb - OVERHEAD_MB):
        why = f"innodb_buffer_pool_size can be at most {limit_mb}M with {memory_mb} MB of memory"
        raise api.DatabaseToolError(f"{why}. Raise -m")
    # The program checks a time zone only when it starts.
    if zone := settings.get("default_time_zone"):
        query(f"set time_zone = {literal(zone)}")


def _check_table_names(settings: Mapping[str, str]) -> None:
    """With this setting, the server cannot open a file whose name has a capital letter."""
    if settings.get("lower_case_table_names") != "1":
        return
    for file in _DATA.glob(f"{DATABASE}*/*.frm"):
        if not (name := f"{file.parent.name}.{file.stem}").islower():
            raise api.DatabaseToolError(
                f"lower_case_table_names=1 would hide {name}. Rename it to lower case, or import "
                "an export into a new database that has the setting"
            )
