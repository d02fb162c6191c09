"""Checks that a dump has the end that its program always writes. Pure."""

import re

from diegod.database_tools.api import DatabaseToolError

#: Most programs and MySQL's samples save one of these at the start, and restore it at the end.
_SAVE = re.compile(rb"(?i)@OLD_(CHARACTER_SET_CLIENT|UNIQUE_CHECKS) ?= ?@@")
_RESTORE = re.compile(rb"(?i)(CHARACTER_SET_CLIENT|UNIQUE_CHECKS) ?= ?(?:IF\w*\()?@OLD_")
_PHPMYADMIN_WITHOUT_END = re.compile(rb"-- version (?:2|3\.[0-3])\.")
#: Since version 3.1, its last comment has the time.
_ADMINER = re.compile(rb"-- Adminer (?![12]\.|3\.0)\d.* dump")
_TIME = re.compile(rb"-- \d{4}-\d\d-\d\d \d\d:\d\d:\d\d")


class DumpEnds:
    """A file can have several dumps, one after the other."""

    def __init__(self) -> None:
        self._restores_variables = True
        self._saved_at = self._adminer_at = 0  # the lines that still lack their counterparts

    def read_comment(self, text: bytes, line: int) -> None:
        if _PHPMYADMIN_WITHOUT_END.match(text):
            self._restores_variables = False
        elif _ADMINER.match(text):
            self.check()
            self._adminer_at = line
        elif _TIME.match(text):
            self._adminer_at = 0

    def read_set(self, statement: bytes, line: int) -> None:
        if _SAVE.search(statement) and self._restores_variables:
            self._saved_at = line
        elif _RESTORE.search(statement):
            self._saved_at = 0

    def check(self) -> None:
        if line := self._saved_at or self._adminer_at:
            raise DatabaseToolError(
                f"the dump is truncated: it lacks the end that belongs to line {line}. Create or "
                "download it again. If you have removed that end, also remove that line"
            )
