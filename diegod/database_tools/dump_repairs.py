"""Reads psql's errors, and finds the repair for a statement that an import cannot run. Pure."""

import re
from collections import deque
from collections.abc import Iterator, Sequence

_LINES_MAX = 8
_MESSAGE = re.compile(r"(?:psql:<stdin>:(\d+): )?(ERROR|FATAL):  ([0-9A-Z]{5}): ")
#: psql prints the SQLSTATE only together with these fields.
_VERBOSE_FIELD = re.compile(r"(LOCATION|[A-Z]+ NAME):  ")
#: An undefined function, table, object or schema.
_UNDEFINED = {"42883", "42P01", "42704", "3F000"}
_OUT_OF_MEMORY, _CHECK_VIOLATION = "53200", "23514"
_EDIT = "Without the source, edit the dump; pg_restore -f FILE.sql FILE converts it to SQL"


class PsqlErrors:
    """Collects the output of psql with VERBOSITY=verbose."""

    def __init__(self, *, has_line_numbers: bool) -> None:
        self.lines: deque[str] = deque(maxlen=_LINES_MAX)
        self._has_line_numbers = has_line_numbers
        self._sqlstate, self._is_in_function = "", False

    def add(self, line: str) -> None:
        if found := _MESSAGE.match(line):
            self._sqlstate = found[3]
            line = line[: found.start(3)] + line[found.end() :]
        self._is_in_function |= line.startswith("QUERY:  ")
        if not _VERBOSE_FIELD.match(line):
            place = r"line \1: " if self._has_line_numbers else ""
            self.lines.append(re.sub(r"^psql:<stdin>:(\d+): ", place, line))

    def repairs(self, update: str, extensions: Sequence[str], locks: int) -> Iterator[str]:
        """Yield the repairs.

        `update` is the command `db update NAME`, which can add the missing `extensions`. `locks` is
        the server's max_locks_per_transaction.
        """
        if self._sqlstate in _UNDEFINED and extensions:
            flags = " ".join(f"--extension {each}" for each in extensions)
            yield f"To add the dump's missing extensions, run this first: {update} {flags}"
        if self._sqlstate in _UNDEFINED and self._is_in_function:
            yield (
                "If that function omits an object's schema, run this in the source, and dump it "
                f"again: alter function FUNCTION set search_path = public. {_EDIT}"
            )
        if self._sqlstate == _CHECK_VIOLATION:
            yield (
                "If the constraint reads other rows, or its function has changed, add it again "
                f"with NOT VALID in the source, and dump it again. {_EDIT}"
            )
        if self._sqlstate == _OUT_OF_MEMORY:
            setting = f"max_locks_per_transaction={4 * locks}"
            yield f"To allow more locks, run this first: {update} --set {setting}"
