"""The task of `db import`. It reads the frames of a dump from standard input.

It loads a staging database, which then replaces the empty one in a single transaction. A failure
at any point therefore changes nothing, even if the dump contains COMMIT.
"""

import io
import json
import os
import re
import signal
import sys
from collections import deque
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

from diegod.database_tools import system
from diegod.database_tools.dump_formats import sql_of
from diegod.database_tools.dump_hints import DumpHints
from diegod.database_tools.dump_rules import SKIPPED_MARK, DumpAdapter
from diegod.database_tools.layout import (
    DATABASE,
    IMPORT_LOCK,
    IMPORT_REPLACED,
    IMPORT_STAGING,
    RUNTIME,
)
from diegod.database_tools.pipes import (
    CHUNK_BYTES,
    ChunkReader,
    ProcessFailedError,
    PsqlSession,
    pipe_through,
    read_frames,
)
from diegod.database_tools.system import DatabaseToolError

#: Exit statuses. After both, the database is certainly unchanged.
HAS_TABLES, LOAD_FAILED = 3, 4
#: Has the number of tables and the counts of skipped statements. Warnings go to standard output.
RESULT_FILE = f"{RUNTIME}/import.json"

#: The cell stops the task of a lost client after 15 s.
_LOCK_TIMEOUT_S = 40
_SWAP_ATTEMPTS = 3
_ERROR_LINES_MAX = 8
_OPTIONS = (
    "client_min_messages=error",
    "statement_timeout=0",
    "lock_timeout=0",
    "transaction_timeout=0",
    "idle_session_timeout=0",
    "idle_in_transaction_session_timeout=0",
    "client_connection_check_interval=1s",
)
_TABLE_COUNT = """
select count(*) from pg_class where relkind in ('r', 'p', 'm') and relpersistence <> 't'
    and relnamespace not in ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)"""
_OTHER_CLIENTS = """pg_stat_activity where datname = current_database()
    and backend_type = 'client backend' and pid <> pg_backend_pid()"""
_DISCONNECT_CLIENTS = f"""
set statement_timeout = '30s';
do $$ begin
    while not exists (
        select from pg_locks join pg_database d on objid = d.oid and classid = d.tableoid
        where datname = current_database() and mode = 'AccessExclusiveLock' and granted
    ) loop perform pg_sleep(0.01); end loop;
    loop
        perform pg_terminate_backend(pid) from {_OTHER_CLIENTS};
        exit when not found;
        perform pg_sleep(0.01), pg_stat_clear_snapshot();
    end loop;
end $$"""
_DROP_LEFTOVERS = ";".join(
    f"drop database if exists {x} with (force)" for x in (IMPORT_STAGING, IMPORT_REPLACED)
)


def main(only: str = "") -> int:
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    os.environ["PGOPTIONS"] = " ".join(f"-c{each}" for each in _OPTIONS)
    with closing(PsqlSession("postgres")) as control:
        _lock(control)
        control.query(_DROP_LEFTOVERS)
        if _count_tables(DATABASE):
            return HAS_TABLES
        try:
            control.query(f"create database {IMPORT_STAGING}")
            hints = DumpHints(int(control.query("show server_version_num")) // 10_000)
            try:
                _fill_staging(only, hints)
            except DatabaseToolError as error:
                system.log(str(error))
                return LOAD_FAILED
            control.query("select")  # it fails if the lock was lost
            return 0 if _swap_with_retries() else HAS_TABLES
        finally:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            try:
                control.query(_DROP_LEFTOVERS)
            except DatabaseToolError as error:
                _warn(f"the server will remove a temporary database later: {error}")


def _warn(text: str) -> None:
    sys.stdout.write(" ".join(text.split()) + "\n")
    sys.stdout.flush()


def _lock(control: PsqlSession) -> None:
    for waited_s in range(_LOCK_TIMEOUT_S):
        if control.query(f"select pg_try_advisory_lock({IMPORT_LOCK})") == "t":
            return
        if waited_s == 1:
            _warn("waiting for another import into this database to finish")
        system.sleep(1)
    raise DatabaseToolError("another import into this database is in progress. See diegod task ls")


def _count_tables(database: str) -> int:
    with closing(PsqlSession(database)) as session:
        return int(session.query(_TABLE_COUNT))


def _fill_staging(only: str, hints: DumpHints) -> None:
    found, sql = sql_of(read_frames(0), _warn)
    # A database without tables can still have extensions, functions and settings.
    existing = pipe_through(iter(()), "pg_dump", "--create", DATABASE)
    _load(DumpAdapter(IMPORT_STAGING).adapt(existing), "copying the existing objects: ")
    adapter = DumpAdapter(IMPORT_STAGING, only, is_utf8=found == "utf-16")
    try:
        _load(adapter.adapt(hints.observe(sql)), "" if found == "archive" else r"line \1: ")
    except _StatementError as error:
        raise DatabaseToolError("\n".join((str(error), *hints.lines()))) from None
    if not adapter.has_header:
        _warn("the file lacks pg_dump's comments, so its completeness cannot be verified")
    with closing(PsqlSession(IMPORT_STAGING)) as session:
        tables = int(session.query(_TABLE_COUNT))
        try:
            session.query("analyze")
        except DatabaseToolError as error:
            _warn(f"ANALYZE failed, so queries can be slow: {error}")
    result = {"tables": tables, "skipped": dict(adapter.skipped.most_common(50))}
    Path(RESULT_FILE).write_text(json.dumps(result), "utf-8")


class _StatementError(DatabaseToolError):
    """psql has failed, although the dump was readable."""


def _load(sql: Iterator[bytes], place: str) -> None:
    """Run a script. `place` starts an error message, with \\1 for the line number."""
    # The commit of the swap flushes all earlier commits. \restrict disables psql's commands.
    setup = ("-cset synchronous_commit = off", f"-c\\restrict {os.urandom(16).hex()}")
    psql = ("psql", "-Xqw", "-vON_ERROR_STOP=1", "-o/dev/null", *setup, "-f-", IMPORT_STAGING)
    output = io.BufferedReader(ChunkReader(pipe_through(sql, *psql, merges_errors=True)))
    errors: deque[str] = deque(maxlen=_ERROR_LINES_MAX)
    try:
        for raw in iter(partial(output.readline, CHUNK_BYTES), b""):
            line = raw[:500].decode(errors="replace").rstrip()
            if skipped := line.partition(SKIPPED_MARK)[2]:
                _warn(f"skipped {skipped}")
            else:
                errors.append(re.sub(r"^psql:<stdin>:(\d+): ", place, line))
    except ProcessFailedError as error:
        raise _StatementError("\n".join(errors) or str(error)) from None


def _swap_with_retries() -> bool:
    for _ in range(_SWAP_ATTEMPTS - 1):
        try:
            return _swap()
        except _RenameError:
            system.sleep(2)
    return _swap()


class _RenameError(DatabaseToolError):
    """A client has not disconnected in time. Nothing was committed."""


def _swap() -> bool:
    """Replace the database, unless it has tables by now.

    A rename blocks new connections until its commit, and waits 5 s for the existing ones to close.
    In that time, the inspector closes the others and counts the tables, so it cannot miss one.
    """
    with closing(PsqlSession("postgres")) as renamer:
        try:
            with closing(PsqlSession(DATABASE)) as inspector:
                if int(inspector.query(_TABLE_COUNT)):
                    return False
                renamer.send(f"begin; alter database {DATABASE} rename to {IMPORT_REPLACED}")
                if int(inspector.query(f"{_DISCONNECT_CLIENTS}; {_TABLE_COUNT}")):
                    return False
            renamer.receive()
            renamer.query(f"alter database {IMPORT_STAGING} rename to {DATABASE}")
        except DatabaseToolError as error:
            raise _RenameError(f"cannot replace the empty database: {error}") from None
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        renamer.query("set synchronous_commit = on; commit")
    return True


if __name__ == "__main__":
    system.run_main(main)
