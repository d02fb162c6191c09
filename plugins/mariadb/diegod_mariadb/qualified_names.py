"""Replaces the old name of a dump's database, and finds the names that cannot work here. Pure.

In `a.b`, `a` is a database if the statement has no table or alias `a`. Otherwise, the preceding
keyword decides. The server does not resolve the names in stored code until that runs.
"""

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

from diegod.database_tools.api import DatabaseToolError
from diegod_mariadb.sql import is_own_database, quoted_name
from diegod_mariadb.statements import NAME, token_pattern, unquoted

#: `more` follows only a table or a routine.
_WORDS = (
    rb"/\*M?!\d*+|@[\w@.$]*+|[(),=]|(?P<first>%b)(?:\.(?P<second>%b)(?=(?P<more>\.|\s*+\())?)?"
) % (NAME, NAME)
_BEFORE_TABLE = re.compile(
    rb"(?i).* (?:(?:FROM|JOIN|STRAIGHT_JOIN)(?: \()*|INTO|(?<!KEY )UPDATE|TABLES?|EXISTS|REFERENCES"
    rb"|VIEW|TRIGGER|EVENT|CALL|INSERT|IGNORE|TRUNCATE|(?:INSERT|UPDATE|DELETE) ON)"
)
_FUNCTIONS_WITH_FROM = (b"EXTRACT", b"TRIM", b"SUBSTRING", b"SUBSTR")
_USES_NAMES_IN_STRINGS = re.compile(rb"(?i)\b(?:PREPARE|IMMEDIATE|information_schema)\b")
_BUILT_IN = ("information_schema", "mariadb_schema", "oracle_schema")


class _Name(NamedTuple):
    match: re.Match[bytes]
    first: str  # in lower case
    is_table: bool  # its position is that of a table


class QualifiedNames:
    def __init__(self, target: str) -> None:
        self._target = target
        #: Each name has the description of a stored code that uses it.
        self.tables: dict[str, str] = {}
        self.assumed_columns: dict[str, str] = {}

    def renamed(self, text: bytes, old: Collection[str], code: str, has_escapes: bool) -> bytes:
        """`code` names a trigger, routine or event. Raises DatabaseToolError if it would fail."""
        old = {each.lower() for each in old if each and each != self._target}
        lower = text.decode(errors="replace").lower()
        if not code and not any(each in lower for each in old):
            return text
        tokens = [*token_pattern(_WORDS, has_escapes).finditer(text)]
        names = [*_names(tokens)]
        local = {unquoted(x.match["second"] or x.match["first"]).lower() for x in names}
        local |= {"new", "old"}
        result, at = bytearray(), 0
        for match, first, is_table in names:
            last = unquoted(match["second"] or match["first"])
            if code and is_table and (first in old or not match["second"]):
                self.tables.setdefault(last, code)
            if not match["second"]:
                continue
            if first in old and (is_table or match["more"] or first not in local):
                result += text[at : match.start()] + quoted_name(self._target).encode()
                at = match.end("first")
            elif code and first in old:
                self.assumed_columns.setdefault(last.lower(), code)
            elif code and is_table and not (is_own_database(first) or first in _BUILT_IN):
                raise DatabaseToolError(
                    f"{code} uses the database {first}, which does not exist here or is closed to "
                    f"bindings. If that is the dump's own name, add --only {first}. Otherwise, "
                    "change or remove that statement"
                )
        if code and _USES_NAMES_IN_STRINGS.search(text):
            self._check_strings(tokens, old, code)
        return bytes(result) + text[at:]

    def _check_strings(self, tokens: list[re.Match[bytes]], old: set[str], code: str) -> None:
        strings = [x[0].decode(errors="replace") for x in tokens if x[0].startswith((b"'", b'"'))]
        for name in old:
            use = re.compile(rf"(?i)^.{re.escape(name)}.$|(?<![\w.@/]){re.escape(name)}`?\.")
            if any(map(use.search, strings)):
                raise DatabaseToolError(
                    f"{code} has the database's old name {name} in a string. If it means the "
                    f"database, replace it with {self._target}. Otherwise, split that string"
                )


def _names(tokens: list[re.Match[bytes]]) -> Iterator[_Name]:
    before, functions = [b""], [b""]
    for match in tokens:
        if match["first"]:
            is_argument = functions[-1] in _FUNCTIONS_WITH_FROM and before[-1] == b"FROM"
            is_table = bool(_BEFORE_TABLE.fullmatch(b" ".join(before[-8:]))) and not is_argument
            yield _Name(match, unquoted(match["first"]).lower(), is_table)
        if match[0] == b"(":
            functions.append(before[-1])
        elif match[0] == b")" and len(functions) > 1:
            functions.pop()
        if not match[0].startswith((b"/*", b"#", b"--")):
            before.append(match[0].upper())
