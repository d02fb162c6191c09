"""Loads dumps with a binding's rights, and empties their databases again after a failure.

MariaDB can neither roll back a change of the schema nor rename a database. An import can also be
killed, as when its client exits during the upload. It therefore has a row in `_UNFINISHED`, and the
server removes the tables when that row exists without the import's lock.
"""

import io
import os
import re
import signal
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial

from diegod.database_tools import api
from diegod.database_tools.api import DatabaseToolError
from diegod_mariadb import collations
from diegod_mariadb.collations import SourceCollations
from diegod_mariadb.dump_filter import DumpFilter
from diegod_mariadb.loading import Loader
from diegod_mariadb.sql import CLIENT, DATABASE, is_own_database, literal, query, quoted_name
from diegod_mariadb.statements import PART_BYTES

_UNFINISHED = "mysql.diegod_unfinished_import"
START_STATEMENTS = (
    f"create table if not exists {_UNFINISHED} (id int primary key) engine InnoDB",
    f"grant select, insert, delete on {_UNFINISHED} to {api.CONSOLE_ROLE}@'%'",
)
_COUNTS = """
select count(*) from information_schema.tables
where table_schema in ({names}) and table_type not in ('VIEW', 'SEQUENCE');
select (select count(*) from information_schema.tables where table_schema in ({names}))
    + (select count(*) from information_schema.routines where routine_schema in ({names}))
    + (select count(*) from information_schema.events where event_schema in ({names}));
"""
#: The server continues a statement whose client has exited, so this kills the loader's session.
#: The comment of each other database has the import's id, and whether that has created it.
_EMPTY = f"""
set max_statement_time = 0;
delimiter //
if {{condition}} then for unfinished in (select id from {_UNFINISHED}) do
    execute immediate coalesce(concat('kill ', is_used_lock('load')), 'do 0');
    do get_lock('load', 600);
    for other in (
        select concat('`', replace(schema_name, '`', '``'), '`') name, schema_comment comment
        from information_schema.schemata
        where schema_comment like concat('import ', unfinished.id, ' %')
    ) do
        execute immediate concat(
            if(other.comment like '% new', 'drop', 'create or replace'), ' database ', other.name
        );
    end for;
    drop database if exists {DATABASE};
    create database {DATABASE};
    delete from {_UNFINISHED};
    commit;
end for; end if//
"""
#: The usual meanings of a character set without COLLATE. The most frequent is last.
_USED_DEFAULTS = f"""
select character_set_name, collation_name from information_schema.columns
where table_schema = '{DATABASE}' and character_set_name regexp '^(utf|ucs)'
    and collation_name regexp '_(general|0900_ai|uca1400_ai)_ci$'
group by 1, 2 order by count(*)
"""
_OTHER_FORMATS = {
    rb"PGDMP|--\s+-- PostgreSQL database": "a PostgreSQL dump",
    rb"SQLite format 3|PRAGMA foreign_keys": "from SQLite",
    rb"REDIS\d|VALKEY\d": "a Valkey dump",
}
_RETRIES, _RETRY_S = 30, 2

Client = tuple[str, ...]


def import_dump(
    host: str, password: str, dump: Iterator[bytes], only: str
) -> tuple[int, Mapping[str, int]]:
    head, dump = api.peek(dump, 4096)
    for pattern, kind in _OTHER_FORMATS.items():
        if re.match(pattern, head):
            raise DatabaseToolError(f"the file is {kind}, which MariaDB cannot load")
    client, script = _client(host, password), DumpFilter(dump, only)
    with _all_or_nothing(client, [DATABASE]):
        Loader(client, DATABASE).load(script)
        _retain_collations(client, script.collations)
        tables, objects = _counts(client, [DATABASE])
    if not objects:
        api.warn("the dump has created no table")
    return tables, script.skipped


def import_databases(
    host: str, password: str, names: Sequence[str], dumps: Iterator[Iterator[bytes]]
) -> tuple[int, Mapping[str, int]]:
    if others := [each for each in names if not is_own_database(each)]:
        raise DatabaseToolError(
            f"the archive has the database {others[0]}, but a binding can use only {DATABASE} and "
            f"{DATABASE}_*. Import each database separately, with --only"
        )
    client, skipped = _client(host, password), Counter[str]()

    def load(name: str, dump: Iterator[bytes]) -> SourceCollations:
        script = DumpFilter(dump, target=name)
        try:
            Loader(client, name).load(script)
        except DatabaseToolError as error:
            raise DatabaseToolError(f"database {name}: {error}") from None
        skipped.update(script.skipped)
        return script.collations

    with _all_or_nothing(client, names):
        views = {name: bytearray(b"SET sql_mode = '';") for name in names}
        source, *_ = [load(name, _without_views(next(dumps), views[name])) for name in names]
        for name in names:  # a view can read the tables of a later dump
            load(name, iter([bytes(views[name])]))
        _retain_collations(client, source)
        return _counts(client, names)[0], skipped


def remove_unfinished_import() -> None:
    """Runs in the server's container."""
    if query(f"select * from {_UNFINISHED}"):
        query(_EMPTY.format(condition="get_lock('import', 0)"))
        query(f"call mysql.{collations.APPLY}()")


def _client(host: str, password: str) -> Client:
    os.environ["MYSQL_PWD"] = password
    return (*CLIENT, f"--host={host}", f"--user={api.CONSOLE_ROLE}", "--connect-timeout=30")


def _run(client: Client, script: str) -> str:
    return api.run(*client, given=f"set sql_mode = '';\n{script}", timeout_s=None)


def _counts(client: Client, names: Sequence[str]) -> list[int]:
    """Return the number of tables, and that of all objects."""
    return [*map(int, _run(client, _COUNTS.format(names=",".join(map(literal, names)))).split())]


def _without_views(dump: Iterator[bytes], views: bytearray) -> Iterator[bytes]:
    """Move the final views of mariadb-dump to `views`. Their placeholders remain."""
    file, is_view = io.BufferedReader(api.ChunkReader(dump), PART_BYTES), False
    for line in iter(partial(file.readline, PART_BYTES), b""):
        is_view |= line.startswith(b"-- Final view structure for view ")
        is_view &= not line.startswith(b"/*!40103 SET TIME_ZONE=@OLD_")
        blank = b"\n" * line.endswith(b"\n")
        views += line if is_view else blank
        yield blank if is_view else line


def _retain_collations(client: Client, source: SourceCollations) -> None:
    start = f"{source.session_statement().decode()};" * source.is_known
    listed = _run(client, f"{start} select @@{collations.VARIABLE}")
    defaults = dict(re.findall(r"(\w+)=(\w+)", listed))
    if not source.is_known:
        defaults.update(re.findall(r"(\w+)\t(\w+)", _run(client, _USED_DEFAULTS)))
    comment = literal(f"{collations.VARIABLE}:{collations.listed(defaults)}")
    _run(client, f"alter database {DATABASE} comment {comment}")
    if not _apply_collations(client):
        api.warn("the server has older tools. For the dump's default collations: diegod db update")


def _apply_collations(client: Client) -> bool:
    name = literal(collations.APPLY)
    exists = _run(client, f"select 1 from information_schema.routines where routine_name = {name}")
    if exists:
        _run(client, f"call mysql.{collations.APPLY}()")
    return bool(exists)


@contextmanager
def _all_or_nothing(client: Client, names: Sequence[str]) -> Iterator[None]:
    with _only_import(client):
        _run(client, _EMPTY.format(condition="true"))
        if _counts(client, names)[1]:
            raise api.NotEmptyError
        _apply_collations(client)  # the database can be new since the last import
        number = int(_run(client, "select cast(1 + rand() * 1e9 as unsigned)"))
        others = [*map(quoted_name, names[1:])]
        try:
            _run(client, f"insert into {_UNFINISHED} values ({number}); commit")
            present = [*map(quoted_name, _run(client, "show databases").splitlines())]
            for name in others:
                verb, kind = ("alter", "old") if name in present else ("create", "new")
                _run(client, f"{verb} database {name} comment 'import {number} {kind}'")
            yield
            _run(client, f"delete from {_UNFINISHED}; commit")
        except BaseException as error:
            _empty(client, str(error) if isinstance(error, DatabaseToolError) else "it stopped")
            raise
        with suppress(DatabaseToolError):  # a remaining comment has no effect
            _run(client, "".join(f"alter database {name} comment '';" for name in others))


@contextmanager
def _only_import(client: Client) -> Iterator[None]:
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


def _empty(client: Client, why: str) -> None:
    """The server can be restarting, for example because the dump has exceeded its memory."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    for remaining in reversed(range(_RETRIES)):
        try:
            _run(client, _EMPTY.format(condition="true"))
            _apply_collations(client)
        except DatabaseToolError as error:
            if not remaining:
                raise api.PartialImportError(f"{why}\ncannot remove its tables: {error}") from None
            api.sleep(_RETRY_S)
        else:
            return
