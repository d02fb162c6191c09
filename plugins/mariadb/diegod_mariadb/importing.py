"""Loads a dump with a binding's rights, and empties the database again after a failure.

MariaDB can neither roll back a change of the schema nor rename a database. An import can also be
killed, as when its client exits during the upload. It therefore has a row in `_UNFINISHED`, and the
server removes the tables when that row exists without the import's lock.
"""

import os
import re
import signal
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from diegod.database_tools import api
from diegod.database_tools.api import DatabaseToolError
from diegod_mariadb.dump_filter import DumpFilter
from diegod_mariadb.sql import CLIENT, DATABASE, query

_UNFINISHED = "mysql.diegod_unfinished_import"
START_STATEMENTS = (
    f"create table if not exists {_UNFINISHED} (id int primary key) engine InnoDB",
    f"grant select, insert, delete on {_UNFINISHED} to {api.CONSOLE_ROLE}@'%'",
)
#: The client runs no command of the dump, and sends no local file to the server.
_LOADER = (
    *("--sandbox", "--binary-mode", "--local-infile=0", "--comments", "--skip-reconnect"),
    *("--max-allowed-packet=1G", f"--database={DATABASE}"),
    # Old tables can have options or row sizes that the strict mode rejects.
    "--init-command=set innodb_strict_mode = 0, max_statement_time = 0, @l = get_lock('load', 0)",
)
_COUNTS = f"""
select count(*) from information_schema.tables
where table_schema = '{DATABASE}' and table_type not in ('VIEW', 'SEQUENCE');
select (select count(*) from information_schema.tables where table_schema = '{DATABASE}')
    + (select count(*) from information_schema.routines where routine_schema = '{DATABASE}')
    + (select count(*) from information_schema.events where event_schema = '{DATABASE}');
"""
#: The server continues a statement whose client has exited, so this kills the loader's session.
_EMPTY = f"""
set max_statement_time = 0;
delimiter //
if {{condition}} then if exists (select * from {_UNFINISHED}) then
    execute immediate coalesce(concat('kill ', is_used_lock('load')), 'do 0');
    do get_lock('load', 600);
    drop database if exists {DATABASE};
    create database {DATABASE};
    delete from {_UNFINISHED};
    commit;
end if; end if//
"""
_OTHER_FORMATS = {
    rb"PGDMP|--\s+-- PostgreSQL database": "a PostgreSQL dump",
    rb"SQLite format 3|PRAGMA foreign_keys": "from SQLite",
    rb"REDIS\d|VALKEY\d": "a Valkey dump",
}
_OLD_NAME = f"The database has the name {DATABASE} here, so remove other names from that statement"
_LOST = (
    "A large row can exceed the memory. See diegod logs NAME, and raise -m with diegod db update"
)
_HINTS = {
    "1273": "MariaDB lacks this collation. In the dump, replace it with a similar one, such as "
    "utf8mb4_unicode_ci",
    "1064": "If this syntax is only MySQL's, change that statement. Commands of the client, such "
    "as source, are never run",
    "1227": "The import has only the permissions of a binding, so remove that statement",
    "1044": _OLD_NAME,
    "1142": _OLD_NAME,
    "2006": _LOST,
    "2013": _LOST,
    "1153": "Raise the limit, for example: diegod db update NAME --set max_allowed_packet=256M",
}
_RETRIES, _RETRY_S = 30, 2


def import_dump(
    host: str, password: str, dump: Iterator[bytes], only: str
) -> tuple[int, Mapping[str, int]]:
    os.environ["MYSQL_PWD"] = password
    client = (*CLIENT, f"--host={host}", f"--user={api.CONSOLE_ROLE}", "--connect-timeout=30")
    head, dump = api.peek(dump, 4096)
    for pattern, kind in _OTHER_FORMATS.items():
        if re.match(pattern, head):
            raise DatabaseToolError(f"the file is {kind}, which MariaDB cannot load")
    with _only_import(client):
        _run(client, _EMPTY.format(condition="true"))
        if _counts(client)[1]:
            raise api.NotEmptyError
        script = DumpFilter(only)
        try:
            _run(client, f"insert into {_UNFINISHED} values (1); commit")
            for _ in api.pipe_through(script.filtered(dump), *client, *_LOADER):
                pass
            tables, objects = _counts(client)
            _run(client, f"delete from {_UNFINISHED}; commit")
        except BaseException as error:
            why = _with_hint(str(error)) if isinstance(error, DatabaseToolError) else "it stopped"
            _empty(client, why)
            if isinstance(error, DatabaseToolError):
                raise DatabaseToolError(why) from None
            raise
    if not objects:
        api.warn("the dump has created no table")
    return tables, script.skipped


def remove_unfinished_import() -> None:
    """Runs in the server's container."""
    if query(f"select * from {_UNFINISHED}"):
        query(_EMPTY.format(condition="get_lock('import', 0)"))


def _run(client: tuple[str, ...], script: str) -> str:
    return api.run(*client, given=script, timeout_s=None)


def _counts(client: tuple[str, ...]) -> list[int]:
    """Return the number of tables, and that of all objects."""
    return [*map(int, _run(client, _COUNTS).split())]


@contextmanager
def _only_import(client: tuple[str, ...]) -> Iterator[None]:
    """Hold a lock, because the failure of a second import would remove the tables of the first."""
    with api.start_piped(*client, "--unbuffered") as holder:
        assert holder.stdin
        assert holder.stdout
        with suppress(BrokenPipeError):  # the output has the reason
            script = b"set wait_timeout = 31536000; select get_lock('import', 2);\n"
            os.write(holder.stdin.fileno(), script)
        if (reply := holder.stdout.readline().decode(errors="replace").strip()) != "1":
            raise DatabaseToolError("another import is running" if reply == "0" else reply)
        yield


def _empty(client: tuple[str, ...], why: str) -> None:
    """The server can be restarting, for example because the dump has exceeded its memory."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    for remaining in reversed(range(_RETRIES)):
        try:
            _run(client, _EMPTY.format(condition="true"))
        except DatabaseToolError as error:
            if not remaining:
                raise api.PartialImportError(f"{why}\ncannot remove its tables: {error}") from None
            api.sleep(_RETRY_S)
        else:
            return


def _with_hint(error: str) -> str:
    number = re.match(r"ERROR (\d+) ", error)
    return f"{error}\n{_HINTS[number[1]]}" if number and number[1] in _HINTS else error
