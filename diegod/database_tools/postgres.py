"""Implements `engine.EngineModule` for PostgreSQL."""

import shutil
import signal
from collections.abc import Mapping
from pathlib import Path
from threading import Thread
from typing import Any

from diegod.database_tools import (
    archiving,
    disk_reserve,
    pgbackrest,
    postgres_activity,
    postgres_overrides,
    system,
    wal_queue,
)
from diegod.database_tools.configuration import listed_extensions, listed_settings
from diegod.database_tools.extensions import create_extensions
from diegod.database_tools.guest_locks import remove_abandoned_guests
from diegod.database_tools.layout import (
    CONVERTING_FILE,
    DATABASE,
    IMPORT_DATABASES,
    IMPORT_LOCK,
    MEMBER_FILE,
    PGDATA,
    RUNTIME,
    STORE_DIRECTORY,
    VOLUME,
)
from diegod.database_tools.postgres_roles import apply_roles, remove_role
from diegod.database_tools.postgres_settings import (
    LOCALE,
    admit_apps,
    server_command,
    server_settings,
)
from diegod.database_tools.roll_forward import roll_forward
from diegod.database_tools.sql import query

STOP_SIGNAL: int = signal.SIGINT
PID_FILE = Path(PGDATA, "postmaster.pid")
#: From then on, the data of a drill differs from the archive of its original.
_DRILL_MARKER = f"{VOLUME}/drill-started"
#: A setting of the apps' database overrides that of the server.
_IS_READ_ONLY = f"""
select coalesce((
    select split_part(entry, '=', 2) from pg_db_role_setting, unnest(setconfig) as entry
    where setrole = 0 and setdatabase = (select oid from pg_database where datname = '{DATABASE}')
        and split_part(entry, '=', 1) = name
), reset_val)::bool from pg_settings where name = 'default_transaction_read_only'
"""
measure_activity, repair = postgres_activity.measure, disk_reserve.release


def prepare() -> list[str]:
    while disk_reserve.release():
        pass
    leave_members()
    prepare_files()
    postgres_overrides.replace_altered()
    return server_command(PGDATA, settings(system.memory_limit_mb()) | disk_reserve.settings())


def leave_members() -> None:
    """Undo a conversion that has no second member yet. Raises DatabaseToolError if it has."""
    if Path(MEMBER_FILE).exists():
        if not Path(CONVERTING_FILE).exists():
            raise system.DatabaseToolError(
                "the volume belongs to a database with three members, and another one can have "
                "newer data. Run `diegod db update NAME --replicas 3`"
            )
        shutil.rmtree(STORE_DIRECTORY, ignore_errors=True)
        Path(PGDATA, "standby.signal").unlink(missing_ok=True)
        Path(MEMBER_FILE).unlink()


def prepare_files() -> None:
    pgbackrest.configure(PGDATA)
    if pgbackrest.is_drill() and not Path(_DRILL_MARKER).exists():
        with pgbackrest.original_repository():
            roll_forward()
        system.write_file(_DRILL_MARKER, "")
    roll_forward()
    wal_queue.update_limit()
    if not Path(PGDATA).exists():
        _initialize()
    # After a crash, another process of the new container can have the recorded pid.
    PID_FILE.unlink(missing_ok=True)


def settings(memory_mb: int) -> dict[str, str]:
    sizes = server_settings(memory_mb, shutil.disk_usage(VOLUME).total >> 20)
    return sizes | listed_settings() | _tls_settings() | wal_queue.SETTINGS


def _initialize() -> None:
    new = f"{PGDATA}.new"
    shutil.rmtree(new, ignore_errors=True)
    system.run("initdb", "--data-checksums", f"--locale={LOCALE}", new, timeout_s=None)
    system.rename(new, PGDATA)


def _tls_settings() -> dict[str, str]:
    """Generate a self-signed certificate, and return the TLS settings.

    Go's lib/pq and apps from Heroku require TLS, but do not verify the certificate.
    """
    key, certificate = f"{RUNTIME}/server.key", f"{RUNTIME}/server.crt"
    system.run(
        *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"),
        *("-noenc", "-days", "3650", "-subj", "/CN=database", "-keyout", key, "-out", certificate),
    )
    return {"ssl": "on", "ssl_key_file": key, "ssl_cert_file": certificate}


def is_ready() -> bool:
    try:
        return PID_FILE.read_text("utf-8").split()[-1:] == ["ready"]
    except FileNotFoundError:
        return False


def accepts_writes() -> bool:
    """Whether the server accepts writes.

    The status in the pid file is read first, because the server logs rejected connections.
    """
    try:
        return is_ready() and query("select pg_is_in_recovery()") == "f"
    except system.DatabaseToolError:
        return False


def set_up(passwords: Mapping[str, str]) -> None:
    apply_roles(passwords)
    create_extensions(listed_extensions())
    admit_apps()
    Thread(target=wal_queue.limit_shutdown, daemon=True).start()
    Thread(target=disk_reserve.stop_after_crash, args=(PID_FILE,), daemon=True).start()
    archiving.RepositoryJobs().start()


def _remove_abandoned_import() -> None:
    """Free the disk space of a killed import. An import in progress holds the lock."""
    try:
        query(rf"""
            select format('drop database if exists %I with (force)', datname) from pg_database
                where datname ~ '{IMPORT_DATABASES}'
                and (select pg_try_advisory_lock({IMPORT_LOCK})) \gexec
        """)
    except system.DatabaseToolError as error:
        system.log(f"cannot remove the data of an interrupted import: {error}")


def measure() -> dict[str, Any]:
    if not Path(MEMBER_FILE).exists() and disk_reserve.refill():  # a member hands over instead
        system.run("pg_ctl", "reload", "--pgdata", PGDATA)
    _remove_abandoned_import()
    remove_abandoned_guests(remove_role)
    sizes = "select sum(pg_database_size(oid)) from pg_database where datdba <> 'postgres'::regrole"
    return {
        "data_bytes": int(query(sizes) or 0),
        "disk_needed_bytes": disk_reserve.needed_bytes(),
        "is_read_only": query(_IS_READ_ONLY) == "t",
        "recovery": archiving.measure(),
        "unrecorded_settings": " ".join(sorted(postgres_overrides.unrecorded())),
    }
