"""Removes from a dump what belongs to its old server. Pure.

The dump programs start each such statement on a new line. The filter changes only the start of a
line that is outside all quotes, so it changes no row. It retains the numbers of the lines.
"""

import io
import re
from collections import Counter
from collections.abc import Iterator
from functools import partial

from diegod.database_tools.api import ChunkReader, DatabaseToolError
from diegod_mariadb.quotes import still_open
from diegod_mariadb.sql import SYSTEM_DATABASES

_PART_BYTES = 256 * 1024
_NAME = rb"""(?:`(?:[^`]|``)*+`|'(?:[^']|'')*+'|"(?:[^"]|"")*+"|[\w$%.-]++)"""
_START = rb"(?i)\s*+(?:/\*M?!\d++\s*+)?"
_DEFINER = re.compile(
    rb"(?i)(\s*+(?:CREATE|/\*M?!\d++)(?:\s|\*/|/\*M?!\d++|CREATE|OR REPLACE|ALGORITHM ?= ?\w++)*+)"
    rb"DEFINER ?= ?%b(?:\(\)|@%b)?" % (_NAME, _NAME)
)
_SKIPPED = re.compile(
    _START
    + rb"(?:(?P<databases>(?:CREATE|ALTER|DROP) (?:DATABASE|SCHEMA)\b|USE(?:`| (?!INDEX|KEY)))"
    rb"|(?P<replication>SET (?:@@)?(?:SESSION[. ])?SQL_LOG_BIN|SET (?:@@)?GLOBAL[. ]GTID"
    rb"|CHANGE (?:MASTER|REPLICATION)\b|(?:START|STOP) (?:SLAVE|REPLICA)\b)"
    rb"|(?P<settings>SET (?:@@)?GLOBAL\b)"
    rb"|(?P<privileges>(?:CREATE|ALTER|DROP) (?:USER|ROLE)\b|GRANT |REVOKE |FLUSH PRIVILEGES))"
)
_USE = re.compile(rb"(?i)\s*+USE ?(%b)" % _NAME)
_DELIMITER = re.compile(rb"(?i)\s*+DELIMITER\s++(\S++)")
_SQL_MODE = re.compile(_START + rb"SET (?:SESSION )?sql_mode\b")
_TABLE = re.compile(_START + rb"CREATE (?:OR REPLACE )?TABLE\b")
#: Each of the programs saves this variable at the start, and restores it at the end.
_FRAME = re.compile(rb"/\*!40101 SET (@OLD_)?CHARACTER_SET_CLIENT=@(?:@|OLD_)CHARACTER_SET_CLIENT")
_NOT_IMPORTED = (*SYSTEM_DATABASES, "phpmyadmin")


class DumpFilter:
    def __init__(self, only: str = "") -> None:
        self.skipped: Counter[str] = Counter()
        self._only = only
        self._databases: list[str] = []  # of the USE statements
        self._loaded = ""  # the database whose tables are imported
        self._is_wanted = True
        self._delimiter = b";"
        self._has_escapes = True
        self._is_complete = True

    def filtered(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        """Yield the script. Raises DatabaseToolError if it is truncated, or is ambiguous."""
        file = io.BufferedReader(ChunkReader(chunks), _PART_BYTES)
        output, opened, starts_line, is_skipped = bytearray(), b"", True, False
        for part in iter(partial(file.readline, _PART_BYTES), b""):
            is_outside = starts_line and not opened
            opened = still_open(opened + part, has_escapes=self._has_escapes)
            starts_line = part.endswith(b"\n")
            line = part[:-2] + b"\n" if part.endswith(b"\r\n") and not opened else part
            if is_outside:
                is_skipped = self._is_skipped(line, continues=bool(opened))
                if definer := None if is_skipped else _DEFINER.match(line):
                    self.skipped["definers"] += 1
                    line = definer[1] + line[definer.end() :]
            output += b"\n" * starts_line if is_skipped else line
            if len(output) >= _PART_BYTES:
                yield bytes(output)
                output.clear()
        self._check_end()
        # A script that has turned autocommit off would otherwise lose its last rows.
        yield bytes(output) + b"\n%b\nCOMMIT%b\n" % (self._delimiter, self._delimiter)

    def _is_skipped(self, line: bytes, *, continues: bool) -> bool:
        if frame := _FRAME.match(line):
            self._is_complete = not frame[1]
        elif delimiter := _DELIMITER.match(line):
            self._delimiter = delimiter[1]
            return False
        elif _SQL_MODE.match(line):
            self._has_escapes = b"NO_BACKSLASH_ESCAPES" not in line.upper()
        elif _TABLE.match(line) and self._is_wanted and self._databases:
            self._claim(self._databases[-1])
        elif (found := _SKIPPED.match(line)) and self._is_one_statement(line, continues):
            self.skipped[found.lastgroup or ""] += 1
            if use := _USE.match(line):
                self._use(use[1].decode(errors="replace").strip('`"').replace("``", "`"))
            return True
        return not self._is_wanted

    def _is_one_statement(self, line: bytes, continues: bool) -> bool:
        """In the body of a routine, a statement has another end, and must remain."""
        if continues:  # a list of GTIDs has several lines
            return self._delimiter == b";" and b"GTID_PURGED" in line
        before, delimiter, after = line.partition(self._delimiter)
        return bool(delimiter) and not after.strip() and not still_open(before + b"\n")

    def _use(self, name: str) -> None:
        self._databases.append(name)
        self._is_wanted = name == self._only if self._only else name not in _NOT_IMPORTED

    def _claim(self, name: str) -> None:
        if self._loaded not in ("", name):
            why = f"the dump has several databases, such as {self._loaded} and {name}"
            raise DatabaseToolError(f"{why}. Select one with --only")
        self._loaded = name

    def _check_end(self) -> None:
        if not self._is_complete:
            raise DatabaseToolError("the dump is truncated. Create or download it again")
        if self._only and self._databases and self._only not in self._databases:
            names = ", ".join(dict.fromkeys(self._databases))
            raise DatabaseToolError(f"the dump has no database {self._only}. It has: {names}")
