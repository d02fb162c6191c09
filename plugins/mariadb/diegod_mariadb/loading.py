"""Runs the script of a dump. The server's warnings and catalogue show whether it is intact."""

import io
import re
from collections.abc import Iterator
from contextlib import closing
from functools import partial

from diegod.database_tools import api
from diegod.database_tools.api import DatabaseToolError
from diegod_mariadb.dump_filter import MARK, DumpFilter
from diegod_mariadb.sql import DATABASE, literal

_WARNINGS_MAX = 65535  # of one statement
#: The client runs no command of the dump, and sends no local file to the server.
_LOADER = (
    *("--sandbox", "--binary-mode", "--local-infile=0", "--comments", "--skip-reconnect"),
    *("--max-allowed-packet=1G", "--show-warnings"),
    "--init-command=set max_statement_time = 0, wait_timeout = 31536000, "
    f"max_error_count = {_WARNINGS_MAX}, @l = get_lock('load', 0), "
    "sql_mode = regexp_replace(@@sql_mode, 'NO_BACKSLASH_ESCAPES|EMPTY_STRING_IS_NULL', '')",
)
_WARNING = re.compile(r"(Note|Warning) \(Code (\d+)\): (.*)")
_MARK = re.compile(MARK + 4 * r"\t(\d+)")
_TRUNCATED = "1265"
#: The server has replaced, cut or dropped a value.
_CHANGES = {_TRUNCATED, "1048", "1062", "1263", "1264", "1292", "1300", "1366", "1406", "1977"}
#: These report an old syntax, InnoDB as the engine, and a default or a generated value.
_HARMLESS = {"124", "1266", "1286", "1280", "1287", "1364", "1906"}
_OLD_NAME = (
    f"The database has the name {DATABASE} here. If that statement has its old name, add --only "
    "with that name. Otherwise, remove the other database from that statement"
)
_LOST = (
    "A large row can exceed the memory. See diegod logs NAME, and raise -m with diegod db update"
)
_ENCODING = (
    "The column cannot store that value, or the dump has another encoding than it declares. "
    "For example, a file in Latin-1 needs SET NAMES latin1"
)
_LOWER_CASE = (
    "If the old server ignored the case of table names, as on Windows and macOS, import into a "
    "database that has --set lower_case_table_names=1"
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
    "1062": "If these values differed on the old server, add its COLLATE to that table",
    "1118": "To allow such tables: diegod db update NAME --set innodb_strict_mode=OFF",
    "1146": _LOWER_CASE,
    "1300": _ENCODING,
    "1366": _ENCODING,
    "1911": "MariaDB lacks this option, so remove it from that statement",
}


class Loader:
    def __init__(self, client: tuple[str, ...], database: str) -> None:
        self._client, self._database = client, database
        self._reported: set[str] = set()
        self._empty_values, self._first_empty_value = 0, ""

    def load(self, dump: DumpFilter) -> None:
        """Raises DatabaseToolError, after which the database can have a part of the dump."""
        command = (*self._client, *_LOADER, f"--database={self._database}")
        marks, warnings = 0, []
        try:
            for line in _lines(api.pipe_through(dump.script(), *command)):
                if warning := _WARNING.match(line):
                    warnings.append(warning)
                elif mark := _MARK.match(line):
                    self._judge(warnings, *map(int, mark.groups()))
                    marks, warnings = marks + 1, []
        except api.ProcessFailedError as error:
            code = re.match(r"ERROR (\d+) ", str(error))
            raise _failure(str(error), code[1] if code else "") from None
        if marks != dump.marks:
            raise DatabaseToolError(
                "the client has split the statements in an unexpected way. Create the dump with "
                "--default-character-set=utf8mb4"
            )
        self._check_empty_values()
        self._check_names(dump)

    def _judge(
        self, warnings: list[re.Match[str]], line: int, has_rows: int, empty: int, padded: int
    ) -> None:
        if len(warnings) >= _WARNINGS_MAX:
            raise DatabaseToolError(
                f"the statement at line {line} has too many warnings to check, such as: "
                f"{warnings[0][3]}. Create the dump with --net-buffer-length=128K"
            )
        for level, code, text in (each.groups() for each in warnings):
            is_unusual = level == "Warning" and code not in _HARMLESS
            why = f"the statement at line {line} would change a value (warning {code}): {text}"
            if (level, code) == ("Note", _TRUNCATED) and padded:  # every server cuts excess spaces
                padded -= 1
            elif (level, code) == ("Warning", _TRUNCATED) and empty:
                empty, self._empty_values = empty - 1, self._empty_values + 1
                self._first_empty_value = self._first_empty_value or why
            elif code in _CHANGES or (is_unusual and has_rows):
                raise _failure(why, code)
            elif is_unusual and code not in self._reported:
                self._reported.add(code)
                api.warn(f"line {line}: {text}")

    def _check_empty_values(self) -> None:
        """An ENUM can have the empty error value. It is retained, but it causes a warning.

        Dumps have ? in place of an emoji in a list of members, so those columns do not count.
        """
        if not self._empty_values:
            return
        queries = self._query(
            "select concat('select count(*) from `', replace(table_name, '`', '``'), '` where `', "
            "replace(column_name, '`', '``'), '` = 0;') from information_schema.columns "
            "where table_schema = database() and data_type = 'enum' and column_type not like '%?%'"
        )
        if sum(map(int, self._query("".join(queries)))) < self._empty_values:
            raise _failure(self._first_empty_value, _TRUNCATED)

    def _check_names(self, dump: DumpFilter) -> None:
        if not (dump.names.tables or dump.names.assumed_columns):
            return
        own = f"where table_schema = {literal(self._database)}"
        tables = {*self._query(f"select table_name from information_schema.tables {own}")}
        lower = {*map(str.lower, tables)}
        for name in lower & dump.names.assumed_columns.keys():
            columns = f"information_schema.columns {own} and column_name = {literal(name)}"
            if not self._query(f"select 1 from {columns}"):
                raise DatabaseToolError(
                    f"{dump.names.assumed_columns[name]} has the database's old name before the "
                    f"table {name}. Replace it with {self._database}"
                )
        wrong = [x for x in dump.names.tables if x not in tables and x.lower() in lower]
        if wrong and self._query("select @@lower_case_table_names") == ["0"]:
            code = dump.names.tables[wrong[0]]
            api.warn(f"{code} uses the table {wrong[0]}, whose name differs in case. {_LOWER_CASE}")

    def _query(self, script: str) -> list[str]:
        command = (*self._client, "--raw", "--sandbox", f"--database={self._database}")
        return api.run(*command, given=script, timeout_s=None).splitlines()


def _lines(chunks: Iterator[bytes]) -> Iterator[str]:
    with closing(chunks):  # type: ignore[type-var]  # it kills the client
        file = io.BufferedReader(api.ChunkReader(chunks))
        for line in iter(partial(file.readline, 4096), b""):
            yield line.decode(errors="replace")


def _failure(why: str, code: str) -> DatabaseToolError:
    return DatabaseToolError(f"{why}\n{_HINTS[code]}" if code in _HINTS else why)
