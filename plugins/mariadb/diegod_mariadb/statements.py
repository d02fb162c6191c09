"""Splits a script into statements as the client does, in bounded memory. Pure."""

import io
import re
from collections.abc import Iterator
from functools import lru_cache, partial
from typing import NamedTuple

from diegod.database_tools.api import ChunkReader, DatabaseToolError

PART_BYTES = 256 * 1024
#: A quoted or bare identifier.
NAME = rb"""(?>(?:`[^`]*+`)+|(?:"[^"\\]*+")+|[\w$\x80-\xff]++)"""
#: Whitespace, and the marks of a comment that contains code.
SPACE = rb"(?:\s|/\*M?!\d*+|\*/)"
COMMENT = rb"(?:/\*(?!M?!)(?s:.*?)\*/|(?:#|--(?=\s))[^\n]*+\n)"
#: Before Python 3.11.5, a possessive repeat can retain a failed match unless that is atomic.
_CODE = (
    rb"""(?s)(?:(?>(?!%b)(?:[^'"`#/%b-]++|`[^`]*+`|%b|%b|/(?=[^*])|/\*M?!|-(?=[^-]|-\S)"""
    rb"""|[^'"`#/-])))*+"""
)
_STRINGS = {
    True: rb"""'(?:[^'\\]++|\\.)*+'|"(?:[^"\\]++|\\.)*+\"""",
    False: rb"""'[^']*+'|"[^"]*+\"""",
}
#: It includes a byte order mark, and mariadb-dump's command for the sandbox, which is always on.
_GAP = re.compile(rb"\s++|\xef\xbb\xbf|%b|--[^\n]*+\n|/\*M?!999999\\-[^*]*+\*/" % COMMENT)
_OPEN_COMMENT = re.compile(rb"#|--|/\*(?!M?!)")
_DELIMITER = re.compile(rb"(?i)DELIMITER[ \t]++(\S{1,15})[^\n]*+\n")
#: Such a statement has no body, so the server also ends it at a semicolon.
_SIMPLE = re.compile(rb"(?i)(?:DROP|INSERT|REPLACE|SET|UPDATE|USE)\b")


class Gap(NamedTuple):
    """Whitespace, a comment or a DELIMITER command between statements."""

    text: bytes
    is_command: bool = False


class Piece(NamedTuple):
    """A statement without its delimiter, or a part of a long one."""

    text: bytes
    is_first: bool
    is_last: bool


class Splitter:
    def __init__(self) -> None:
        self.has_escapes = True  # the reader changes it with the SQL mode
        self.delimiter = b";"
        self.line = 1  # where the current statement starts
        self._ends: tuple[bytes, ...] = ()  # those of the current statement. Empty in a gap
        self._text, self._is_first = bytearray(), True
        self._opened = b""

    def split(self, chunks: Iterator[bytes]) -> Iterator[Gap | Piece]:
        """Raises DatabaseToolError if the script ends in a statement or a comment."""
        file = io.BufferedReader(ChunkReader(_with_newline(chunks)), PART_BYTES)
        line = 1
        for part in iter(partial(file.readline, PART_BYTES), b""):
            yield from self._split_part(part, line)
            line += part.endswith(b"\n")
        if self._ends or self._opened:
            raise DatabaseToolError(
                f"the dump is truncated: the statement or comment at line {self.line} has no end. "
                "Create or download it again. If it is complete, add the delimiter"
            )

    def _split_part(self, part: bytes, line: int) -> Iterator[Gap | Piece]:
        text, seen, at = self._opened + part, len(self._opened), 0
        self._opened = b""
        while at < len(text):
            if not self._ends:
                self.line = line if at >= seen else self.line
                if gap := _GAP.match(text, at) or _DELIMITER.match(text, at):
                    self.delimiter = gap[1] if gap.lastindex else self.delimiter
                    yield Gap(gap[0].replace(b"\r\n", b"\n"), is_command=bool(gap.lastindex))
                    at = gap.end()
                    continue
                if _OPEN_COMMENT.match(text, at):
                    self._opened = _stand_in(text[at:])
                    yield Gap(text[at:])
                    return
                self._ends = (self.delimiter, *[b";"] * bool(_SIMPLE.match(text, at)))
            code = _code_pattern(self._ends, self.has_escapes).match(text, at)
            assert code
            start = max(at, seen)
            if end := next((x for x in self._ends if text.startswith(x, code.end())), b""):
                self._text += text[start : code.end()]
                at, self._ends = code.end() + len(end), ()
                yield self._piece(is_last=True)
                continue
            self._opened = _stand_in(text[code.end() :])
            is_windows = text.endswith(b"\r\n") and not self._opened
            self._text += text[start:-2] + b"\n" if is_windows else text[start:]
            if len(self._text) >= 4 * PART_BYTES:
                yield self._piece(is_last=False)
            return

    def _piece(self, *, is_last: bool) -> Piece:
        piece = Piece(bytes(self._text), self._is_first, is_last)
        self._text, self._is_first = bytearray(), is_last
        return piece


def unquoted(name: bytes) -> str:
    quote = name[:1] if name.startswith((b"`", b'"')) else b""
    return (name[1:-1].replace(2 * quote, quote) if quote else name).decode(errors="replace")


@lru_cache(maxsize=16)
def token_pattern(words: bytes, has_escapes: bool) -> re.Pattern[bytes]:
    """Return a pattern for `words`. It also matches what can hide them, as the group `quoted`."""
    quoted = rb"""%b|%b|`[^`]*+`|(?:['"`]|/\*(?!M?!)).*+""" % (COMMENT, _STRINGS[has_escapes])
    return re.compile(rb"(?is)%b|(?P<quoted>%b)" % (words, quoted))


@lru_cache(maxsize=16)
def _code_pattern(ends: tuple[bytes, ...], has_escapes: bool) -> re.Pattern[bytes]:
    """Return a pattern that stops at one of `ends`, or at an incomplete quote or comment."""
    starts = b"".join(rb"\x%02x" % each[0] for each in ends)
    any_end = b"|".join(map(re.escape, ends))
    return re.compile(_CODE % (any_end, starts, _STRINGS[has_escapes], COMMENT))


def _stand_in(rest: bytes) -> bytes:
    """Return a few bytes that have the same effect on the next part as an open quote or comment."""
    if re.match(rb"#|--\s", rest):
        return b"#"
    if len(rest) <= len(b"/*M") and not rest.endswith(b"\n"):
        return rest
    if rest.startswith(b"/*"):
        return b"/* " + rest[-1:].strip()
    return rest[:1] + b"\\" * ((len(rest) - len(rest.rstrip(b"\\"))) % 2)


def _with_newline(chunks: Iterator[bytes]) -> Iterator[bytes]:
    yield from chunks
    yield b"\n"
