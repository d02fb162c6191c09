"""Splits an SQL script as psql does. It holds one statement or one chunk of data at a time."""

import re
from collections.abc import Iterator
from enum import Enum, auto
from itertools import chain
from typing import NamedTuple

from diegod.database_tools.system import DatabaseToolError

STATEMENT_MB_MAX = 32
#: The pattern of an identifier.
NAME = r'(?:(?:"[^"]*")+|[\w$\x80-\xff]+(?![\w$\x80-\xff]))'
_ESCAPED_STRING = rb"'(?:[^'\\]+|\\.?|'')*+'?"
#: An unclosed quote extends to the end of the buffer, so no result depends on later input.
_TOKEN = (
    rb"""--[^\r\n]*|/\*|[eE]%b|%b|"[^"]*"?|[();\\]"""
    rb"|\$(?:[A-Za-z_\x80-\xff][\w\x80-\xff]*)?\$|[A-Za-z_\x80-\xff][\w$\x80-\xff]*"
)
_STANDARD_TOKEN = re.compile(_TOKEN % (_ESCAPED_STRING, rb"'[^']*'?"), re.S)
_LEGACY_TOKEN = re.compile(_TOKEN % (_ESCAPED_STRING, _ESCAPED_STRING), re.S)
_STRING_SETTING = re.compile(rb"SET\s+standard_conforming_strings\s*(?:=|TO)\s*'?(\w+)", re.I)
_ROUTINE = re.compile(rb"CREATE\s+(OR\s+REPLACE\s+)?(FUNCTION|PROCEDURE)\b", re.I)
_COPY = re.compile(rb"""COPY\b(?:"[^"]*"|[^"'])*?\bFROM\s+STDIN\b""", re.I)
_COPY_END = re.compile(rb"\n\\\.\r?\n")
_COMMENT_MARK = re.compile(rb"/\*|\*/")
_SPACE = re.compile(rb"\s+")


class PartKind(Enum):
    COMMENT = auto()  # or white space
    STATEMENT = auto()
    COMMAND = auto()  # of psql
    DATA = auto()  # of the preceding COPY statement


class ScriptPart(NamedTuple):
    kind: PartKind
    text: bytes
    line: int


def statement_pattern(text: str) -> re.Pattern[bytes]:
    """Compile a pattern that ignores case, and in which a space matches any white space."""
    return re.compile(text.replace(" ", r"\s+").encode(), re.I | re.S)


def truncated_error(why: str) -> DatabaseToolError:
    return DatabaseToolError(f"the dump is truncated: {why}. Create or download it again")


class ScriptParser:
    """Splits a script into parts, which add up to the input and a final line break.

    Raises DatabaseToolError.
    """

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chain(chunks, [b"\n"])
        self._buffer, self._at, self._line = b"", 0, 1
        self._token = _STANDARD_TOKEN

    def __iter__(self) -> Iterator[ScriptPart]:
        while self._at < len(self._buffer) or self._read_more():
            kind, end = self._next_part()
            if not end:
                if not self._read_more():
                    raise truncated_error(f"the statement at line {self._line} has no final ;")
                continue
            yield (part := self._consume(kind, end))
            if _COPY.match(part.text):
                yield from self._copy_data(part.line)
            elif setting := _STRING_SETTING.match(part.text):
                is_off = setting[1].lower() in (b"off", b"false")
                self._token = _LEGACY_TOKEN if is_off else _STANDARD_TOKEN

    def _read_more(self) -> bool:
        """Read more input. The unread text at least doubles, so rescanning takes linear time."""
        pieces, added = [self._buffer[self._at :]], 0
        allowed = (STATEMENT_MB_MAX << 20) - len(pieces[0])
        if allowed < 0:
            raise DatabaseToolError(
                f"the statement at line {self._line} is larger than {STATEMENT_MB_MAX} MB. "
                "Create the dump with pg_dump, without --inserts"
            )
        for chunk in self._chunks:
            pieces.append(chunk)
            if (added := added + len(chunk)) > min(len(pieces[0]), allowed):
                break
        self._buffer, self._at = b"".join(pieces), 0
        if (null := self._buffer.find(0)) >= 0:  # psql would silently drop the rest of the line
            line = self._line + self._buffer.count(b"\n", 0, null)
            why = f"the dump is damaged: line {line} has a NUL byte. Create or download it again"
            raise DatabaseToolError(why)
        return added > 0

    def _consume(self, kind: PartKind, end: int) -> ScriptPart:
        part = ScriptPart(kind, self._buffer[self._at : end], self._line)
        self._at, self._line = end, self._line + part.text.count(b"\n")
        return part

    def _next_part(self) -> tuple[PartKind, int]:
        """Return the next part's kind and end. Here and below, 0 means more input is needed."""
        buffer, at = self._buffer, self._at
        if space := _SPACE.match(buffer, at):
            return PartKind.COMMENT, space.end()
        if buffer.startswith(b"--", at):
            return PartKind.COMMENT, buffer.find(b"\n", at) + 1
        if buffer.startswith(b"/*", at):
            return PartKind.COMMENT, self._comment_end(at)
        if buffer.startswith(b"\\", at):
            return PartKind.COMMAND, buffer.find(b"\n", at) + 1
        return PartKind.STATEMENT, self._statement_end(at)

    def _comment_end(self, at: int) -> int:
        depth = 0
        for mark in _COMMENT_MARK.finditer(self._buffer, at):
            depth += 1 if mark[0] == b"/*" else -1
            if not depth:
                return mark.end()
        return 0

    def _statement_end(self, at: int) -> int:
        buffer, parentheses, blocks, previous = self._buffer, 0, 0, b""
        is_routine = _ROUTINE.match(buffer, at)
        while found := self._token.search(buffer, at):
            token, at = found[0], found.end()
            if token == b";" and parentheses <= 0 and not blocks:
                return at
            if token in (b"(", b")"):
                parentheses += 1 if token == b"(" else -1
            elif token == b"/*":
                at = self._comment_end(found.start())
            elif token.startswith(b"$"):
                closing = buffer.find(token, at)
                at = closing + len(token) if closing >= 0 else 0
            elif token == b"\\":
                line = self._line + buffer.count(b"\n", self._at, at)
                why = f"line {line}: a psql command (\\) inside a statement is not supported"
                raise DatabaseToolError(f"{why}. Check the quotes, or remove the command")
            elif is_routine and not parentheses:
                word = token.lower()
                if blocks or (previous, word) == (b"begin", b"atomic"):
                    blocks += {b"case": 1, b"end": -1}.get(word, 0) if blocks else 1
                previous = word
            if not at:
                break
        return 0

    def _copy_data(self, line: int) -> Iterator[ScriptPart]:
        while not (end := _COPY_END.search(self._buffer, self._at)):
            # The last bytes can be the start of the end marker.
            yield self._consume(PartKind.DATA, max(self._at, len(self._buffer) - 4))
            if not self._read_more():
                raise truncated_error(f"the data of the COPY at line {line} has no end marker")
        yield self._consume(PartKind.DATA, end.end())
