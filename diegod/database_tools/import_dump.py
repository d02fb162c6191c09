"""The task of `db import`. It reads the frames of a dump from standard input.

It loads a staging database for each dump. These then replace the empty ones in a single
transaction. A failure at any point therefore changes nothing, even if a dump contains COMMIT.
"""

import io
import json
import os
import re
import signal
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from diegod.database_tools import dump_locale, system
from diegod.database_tools.dump_extensions import INSTALLED_QUERY, InstalledExtension
from diegod.database_tools.dump_formats import detect_format, sql_of
from diegod.database_tools.dump_hints import DumpHints
from diegod.database_tools.dump_packing import HEAD_BYTES
from diegod.database_tools.dump_repairs import PsqlErrors
from diegod.database_tools.dump_rules import SKIPPED_MARK, DumpAdapter
from diegod.database_tools.export_archive import Upload, read_upload
from diegod.database_tools.layout import (
    HAS_TABLES,
    IMPORT_DATABASES,
    IMPORT_LOCK,
    IMPORT_REPLACED,
    IMPORT_RESULT_FILE,
    IMPORT_STAGING,
    LOAD_FAILED,
)
from diegod.database_tools.pipes import (
    CHUNK_BYTES,
    ChunkReader,
    ProcessFailedError,
    PsqlSession,
    in_database,
    peek,
    pipe_through,
    read_frames,
)
from diegod.database_tools.postgres_settings import LOCALE
from diegod.database_tools.row_security import UNENFORCED_TABLES, RowSecurity
from diegod.database_tools.session_options import pg_options
from diegod.database_tools.sql import identifier
from diegod.database_tools.system import DatabaseToolError

#: For the repairs: the command `db update NAME`, and the extensions that it accepts.
UPDATE_VARIABLE, ACCEPTED_VARIABLE = "UPDATE_COMMAND", "ACCEPTED_EXTENSIONS"
#: The value of `db import --row-security`.
ROW_SECURITY_VARIABLE = "ROW_SECURITY"

#: The cell stops the task of a lost client after 15 s.
_LOCK_TIMEOUT_S = 40
_SWAP_ATTEMPTS = 3
_OPTIONS = pg_options(
    *("client_min_messages=error", "client_connection_check_interval=1s"),
    *("array_nulls=on", "transform_null_equals=off"),  # a dump does not set these
)
_TABLE_COUNT = """
select count(*) from pg_class where relkind in ('r', 'p', 'm') and relpersistence <> 't'
    and relnamespace not in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
    and oid not in (select objid from pg_depend where classid = pg_class.tableoid and deptype = 'e')
"""
_SUPERUSER_EXTENSIONS = "select extname from pg_extension where extowner = 'postgres'::regrole"
_OTHER_CLIENTS = """pg_stat_activity where datname = current_database()
    and backend_type = 'client backend' and pid <> pg_backend_pid()"""
_DISCONNECT_CLIENTS = f"""
set statement_timeout = '30s';
do $$ begin
    while not exists (
        select from pg_locks join pg_database d on objid = d.oid and classid = d.tableoid
        where datname = current_database() and granted
            and mode in ('AccessExclusiveLock', 'ShareLock')
    ) loop perform pg_sleep(0.01); end loop;
    loop
        perform pg_terminate_backend(pid) from {_OTHER_CLIENTS};
        exit when not found;
        perform pg_sleep(0.01), pg_stat_clear_snapshot();
    end loop;
end $$"""
_DROP_LEFTOVERS = rf"""select format('drop database if exists %I with (force)', datname)
    from pg_database where datname ~ '{IMPORT_DATABASES}' \gexec
"""
#: The owner cannot replace the server's own databases, so their tables get another one.
_SERVER_DATABASES = {"postgres": "app_postgres"}
_NAME_BYTES_MAX = 63


class _Target(NamedTuple):
    """A database to fill, and the temporary names of its new and its old version."""

    name: str
    staging: str
    replaced: str


def main(only: str = "") -> int:
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    os.environ["PGOPTIONS"] = _OPTIONS
    with closing(PsqlSession("postgres")) as control:
        _lock(control)
        control.query(_DROP_LEFTOVERS)
        try:
            try:
                upload = read_upload(read_frames(0), detect_format, only)
                targets = [_target(*each) for each in enumerate(upload.names)]
                if any(int(_query(x.name, _TABLE_COUNT)) for x in _existing(control, targets)):
                    return HAS_TABLES
                _stage(control, targets, upload)
            except DatabaseToolError as error:
                system.log(str(error))
                return LOAD_FAILED
            control.query("select")  # it fails if the lock was lost
            return 0 if _swap_with_retries(targets) else HAS_TABLES
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            try:
                control.query(_DROP_LEFTOVERS)
            except DatabaseToolError as error:
                system.warn(f"the server will remove a temporary database later: {error}")


def _target(index: int, name: str) -> _Target:
    is_valid = name.isprintable() and len(name.encode()) <= _NAME_BYTES_MAX
    if not is_valid or re.match(IMPORT_DATABASES, name):
        why = f"the archive's database {name[:80]!a} has an invalid name"
        raise DatabaseToolError(f"{why}. Select one database with --only")
    if name in _SERVER_DATABASES:
        system.warn(f"the database {name} is imported as {_SERVER_DATABASES[name]}")
    number = str(index or "")
    name = _SERVER_DATABASES.get(name, name)
    return _Target(name, IMPORT_STAGING + number, IMPORT_REPLACED + number)


def _existing(session: PsqlSession, targets: Sequence[_Target]) -> list[_Target]:
    names = json.loads(session.query("select json_agg(datname) from pg_database"))
    return [each for each in targets if each.name in names]


def _stage(control: PsqlSession, targets: Sequence[_Target], upload: Upload) -> None:
    """Fill the staging databases, and write the result."""
    existing, tables, skipped = _existing(control, targets), 0, Counter[str]()
    for target, dump in zip(targets, upload.dumps, strict=True):
        try:
            found, sql = sql_of(dump, system.warn)
            head, sql = peek(sql, HEAD_BYTES)
            locale = dump_locale.first_locale(head)
            locale = _create_staging(control, target, locale, exists=target in existing)
            adapter = _fill(target.staging, found, sql, upload.only)
            _check_locale(target.staging, locale, adapter.locale)
        except DatabaseToolError as error:
            place = f"\nThat is in the archive's database {target.name}" * (len(targets) > 1)
            raise DatabaseToolError(f"{error}{place}") from None
        skipped += adapter.skipped
        tables += int(_query(target.staging, _TABLE_COUNT))
    result = {"tables": tables, "skipped": dict(skipped.most_common(50))}
    Path(IMPORT_RESULT_FILE).write_text(json.dumps(result), "utf-8")


def _lock(control: PsqlSession) -> None:
    for waited_s in range(_LOCK_TIMEOUT_S):
        if control.query(f"select pg_try_advisory_lock({IMPORT_LOCK})") == "t":
            return
        if waited_s == 1:
            system.warn("waiting for another import into this database to finish")
        system.sleep(1)
    raise DatabaseToolError("another import into this database is in progress. See diegod task ls")


def _query(database: str, script: str) -> str:
    with closing(PsqlSession(database)) as session:
        return session.query(script)


def _create_staging(control: PsqlSession, target: _Target, locale: str, *, exists: bool) -> str:
    """Create the database with these `locale_options` if possible. Return those that it has."""
    create, applied = f"create database {target.staging}", ""
    # Another locale needs template0, which lacks the extensions that only the superuser can create.
    copied = ("template1", *[target.name] * exists)
    if locale and all(_query(each, _SUPERUSER_EXTENSIONS) == "plpgsql" for each in copied):
        with suppress(DatabaseToolError):  # the image lacks the locale
            _query("postgres", f"{create} template template0 encoding 'UTF8' {locale}")
            applied = locale
    if not applied:
        control.query(create)
    if exists:
        _copy_existing(control, target)
    return applied


def _check_locale(staging: str, applied: str, source: str | None) -> None:
    if source is None or source == applied:
        return
    why = f"the database has the locale {applied or LOCALE}, not the source's {source or LOCALE}"
    if dump_locale.has_other_case_mapping(source + applied) and (
        columns := _query(staging, dump_locale.CASE_COLUMNS_QUERY)
    ):
        raise DatabaseToolError(
            f"{why}, so these generated columns could get other values: {columns[:500]}. To accept "
            "that, import SQL without CREATE DATABASE, as from: pg_restore -f - FILE"
        )
    system.warn(f"{why}, so text can sort in another order")


def _copy_existing(control: PsqlSession, target: _Target) -> None:
    """Copy the database. Without tables, it can still have extensions, functions and settings."""
    name, staging = target.name, target.staging
    selection: tuple[str, ...] = ()
    if {*_query(name, _SUPERUSER_EXTENSIONS).splitlines()} - {*_installed_extensions(staging)}:
        # The owner cannot create these. It can copy the database's files while that has no clients.
        control.query(f"drop database {staging} with (force)")
        with closing(PsqlSession(name)) as inspector:
            inspector.query("select")
            control.send(f"create database {staging} template {identifier(name)}")
            inspector.query(_DISCONNECT_CLIENTS)
        control.receive()
        selection = ("--schema-only", "--exclude-schema=*")  # the settings remain to be copied
    existing = pipe_through(iter(()), *in_database(name), "pg_dump", "--create", *selection)
    adapter = DumpAdapter(staging, "", _installed_extensions(staging))
    if errors := _load(staging, adapter.adapt(existing), has_line_numbers=False)[0]:
        raise DatabaseToolError("copying the existing objects: " + "\n".join(errors.lines))


def _installed_extensions(database: str) -> dict[str, InstalledExtension]:
    found = json.loads(_query(database, INSTALLED_QUERY) or "{}")
    return {name: InstalledExtension(*fields) for name, fields in found.items()}


def _fill(staging: str, found: str, sql: Iterator[bytes], only: str) -> DumpAdapter:
    """Load the SQL of a dump whose format is `found`."""
    hints = DumpHints(int(_query(staging, "show server_version_num")) // 10_000)
    roles = json.loads(_query(staging, "select json_agg(rolname) from pg_roles"))
    adapter = DumpAdapter(
        staging,
        only,
        _installed_extensions(staging),
        is_utf8=found == "utf-16",
        row_security=RowSecurity(os.environ[ROW_SECURITY_VARIABLE], roles),
    )
    script = adapter.adapt(hints.observe(sql))
    errors, rejected = _load(staging, script, has_line_numbers=found != "archive")
    if errors:
        repairs = _repairs(staging, errors, {*adapter.extensions.requested})
        raise DatabaseToolError("\n".join((*errors.lines, *hints.lines(), *repairs)))
    _secure_rows(staging, adapter.row_security, rejected)
    for name, schema in adapter.extensions.moved().items():
        system.warn(
            f"the extension {name} is in the schema {schema}, not "
            f"{adapter.extensions.requested[name]}. Change the queries that name its schema"
        )
    if not adapter.has_header:
        system.warn("the file lacks pg_dump's comments, so its completeness cannot be verified")
    try:
        _query(staging, "analyze")
    except DatabaseToolError as error:
        system.warn(f"ANALYZE failed, so queries can be slow: {error}")
    return adapter


def _secure_rows(staging: str, row_security: RowSecurity, rejected: Sequence[str]) -> None:
    """It follows the load, so that the materialized views and the constraints see all rows."""
    tables = _query(staging, f"select json_agg(name) from {UNENFORCED_TABLES}")
    row_security.require_choice(json.loads(tables or "[]"), rejected)
    if row_security.mode == "enforce":
        force = "select format('alter table %s force row level security', name)"
        _query(staging, f"{force} from {UNENFORCED_TABLES} \\gexec\n")


def _repairs(staging: str, errors: PsqlErrors, requested: set[str]) -> list[str]:
    try:
        missing = requested - {*_installed_extensions(staging)}
        locks = int(_query(staging, "show max_locks_per_transaction"))
    except DatabaseToolError:  # the server has failed, which the errors show
        return []
    accepted = sorted(missing.intersection(os.environ[ACCEPTED_VARIABLE].split()))
    return [*errors.repairs(os.environ[UPDATE_VARIABLE], accepted, locks)]


def _load(
    staging: str, sql: Iterator[bytes], *, has_line_numbers: bool
) -> tuple[PsqlErrors | None, list[str]]:
    """Run a readable script. Return the errors if psql has failed, and the skipped statements."""
    # The commit of the swap flushes all earlier commits. \restrict disables psql's commands.
    setup = ("-cset synchronous_commit = off", f"-c\\restrict {os.urandom(16).hex()}")
    psql = ("psql", "-Xqw", "-vON_ERROR_STOP=1", "-vVERBOSITY=verbose", "-o/dev/null", *setup)
    chunks = pipe_through(sql, *psql, "-f-", staging, merges_errors=True)
    output = io.BufferedReader(ChunkReader(chunks))
    errors, rejected = PsqlErrors(has_line_numbers=has_line_numbers), []
    try:
        for raw in iter(partial(output.readline, CHUNK_BYTES), b""):
            line = raw[:500].decode(errors="replace").rstrip()
            if skipped := line.partition(SKIPPED_MARK)[2]:
                system.warn(f"skipped {skipped}")
                rejected.append(skipped)
            else:
                errors.add(line)
    except ProcessFailedError as error:
        if not errors.lines:
            errors.add(str(error))
        return errors, rejected
    return None, rejected


def _swap_with_retries(targets: Sequence[_Target]) -> bool:
    for _ in range(_SWAP_ATTEMPTS - 1):
        try:
            return _swap(targets)
        except _RenameError:
            system.sleep(2)
    return _swap(targets)


class _RenameError(DatabaseToolError):
    """A client has not disconnected in time. Nothing was committed."""


def _swap(targets: Sequence[_Target]) -> bool:
    """Replace the databases, unless one has tables by now.

    A rename blocks new connections until its commit, and waits 5 s for the existing ones to close.
    In that time, the inspector closes the others and counts the tables, so it cannot miss one.
    """
    with closing(PsqlSession("postgres")) as renamer:
        try:
            renamer.query("begin isolation level read committed")
            for name, _, replaced in _existing(renamer, targets):
                with closing(PsqlSession(name)) as inspector:
                    if int(inspector.query(_TABLE_COUNT)):
                        return False
                    renamer.send(f"alter database {identifier(name)} rename to {replaced}")
                    if int(inspector.query(f"{_DISCONNECT_CLIENTS}; {_TABLE_COUNT}")):
                        return False
                renamer.receive()
            for name, staging, _ in targets:
                renamer.query(f"alter database {staging} rename to {identifier(name)}")
        except DatabaseToolError as error:
            raise _RenameError(f"cannot replace the empty database: {error}") from None
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        renamer.query("set synchronous_commit = on; commit")
    return True


if __name__ == "__main__":
    system.run_main(main)
