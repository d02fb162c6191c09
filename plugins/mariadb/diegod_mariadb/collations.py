"""Gives an imported database the collations of its old server. Pure.

A character set without COLLATE has another meaning in each family of servers. The server resolves
it again whenever it opens a view or a routine, so the meaning must outlast the import. The comment
of the database stores it, and the server's procedure `APPLY` sets the global variable from there.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping

from diegod.database_tools.api import CONSOLE_ROLE
from diegod_mariadb.sql import ADMINISTRATOR, DATABASE, literal

APPLY = "diegod_apply_collations"
VARIABLE = "character_set_collations"
_DEFAULTS = {x: f"{x}_uca1400_ai_ci" for x in ("utf8mb3", "utf8mb4", "ucs2", "utf16", "utf32")}
_SERVERS_COLLATION = b"EXECUTE IMMEDIATE concat('ALTER DATABASE COLLATE ', @@collation_server)"
_APPLIED_SETTING = "mysql.diegod_collation_server"
_VERSION = re.compile(
    rb"(?im)^(?:--|#| ) ?(?:(?:Source )?Server[ -]?version\s*:?|Version du serveur\s*:"
    rb"|Adminer \S+ \w+|Host: .*\(MySQL)\s*(?:5\.5\.5-)?(\d\d?)\."
)
_OPTION = re.compile(rb"""(?i)\b(CHARSET|CHARACTER\s+SET|COLLATE)[\s=]+[`'"]?(\w+)""")
_TABLE_OPTIONS = re.compile(
    rb"(?i)\)\s*+(?:ENGINE|DEFAULT CHAR|(?:CHARSET|COLLATE) ?=)[^;()']{0,300}"
)


class SourceCollations:
    """Follows the collation of a dump's database. If the dump has none, most tables decide."""

    def __init__(self, head: bytes) -> None:
        version = _VERSION.search(head[:4096])
        self._major = int(version[1]) if version else 0
        #: Some programs write the routines before the tables.
        self._likeliest = _table_options(head)
        self._tables: Counter[bytes] = Counter()
        self._declared: dict[str, bytes] = {}
        self._applied = b""

    @property
    def is_known(self) -> bool:
        """Later versions of MariaDB can be configured, and their dumps have every collation."""
        return 0 < self._major < 11

    def session_statement(self) -> bytes:
        """An empty list selects the collations `general_ci`, as in MySQL 5 and MariaDB 10."""
        value = "'utf8mb4=utf8mb4_0900_ai_ci'" if self._major in (8, 9) else "''"
        if not self.is_known:  # the operator's collation_server applies
            value = (
                f"if(@@collation_server = '{_DEFAULTS['utf8mb4']}', '', "
                "concat(@@character_set_server, '=', @@collation_server))"
            )
        return f"SET {VARIABLE} = {value}".encode()

    def declare(self, database: str, statement: bytes) -> None:
        if options := _options(statement):
            self._declared[database] = options

    def before_table(self, database: str, statement: bytes) -> list[bytes]:
        """A table without options never gets a narrow character set from other tables."""
        stated = _table_options(statement)
        options = stated or (self._likeliest if b"utf8mb4" in self._likeliest.lower() else b"")
        if stated or not self._major:  # in a program's dump, the others are placeholders of views
            self._tables[options] += 1
        if self._tables[options] > self._tables[self._likeliest]:
            self._likeliest = options
        return self.changes(database) if stated else self._change(database, options)

    def changes(self, database: str) -> list[bytes]:
        """Return the statements that give the database its collation, as far as that is known."""
        return self._change(database, self._likeliest)

    def _change(self, database: str, assumed: bytes) -> list[bytes]:
        if (options := self._declared.get(database, assumed)) == self._applied:
            return []
        self._applied = options
        return [b"ALTER DATABASE DEFAULT " + options if options else _SERVERS_COLLATION]


def _table_options(text: bytes) -> bytes:
    """Return those of the first table that has any."""
    return next(filter(None, map(_options, _TABLE_OPTIONS.findall(text))), b"")


def _options(text: bytes) -> bytes:
    found = {kind.upper() == b"COLLATE": name for kind, name in _OPTION.findall(text)}
    if True in found:
        return b"COLLATE %b" % found[True]
    return b"CHARSET %b" % found[False] if found else b""


def start_statements(settings: Mapping[str, str]) -> Iterator[str]:
    """Yield the lines that apply the database's comment, and the operator's collation."""
    defaults = dict(_DEFAULTS)
    if collation := settings.get("collation_server", "").lower().replace("utf8_", "utf8mb3_"):
        defaults[collation.partition("_")[0]] = collation
    yield (
        f"create or replace definer = {ADMINISTRATOR}@localhost procedure mysql.{APPLY}() begin "
        "declare continue handler for sqlexception begin end; "  # a binding can write the comment
        f"set global {VARIABLE} = {literal(listed(defaults))}; "
        "for own in (select schema_comment from information_schema.schemata where schema_name = "
        f"'{DATABASE}' and schema_comment like '{VARIABLE}:%') do "
        f"set global {VARIABLE} = substring_index(own.schema_comment, ':', -1); end for; end"
    )
    yield f"grant execute on procedure mysql.{APPLY} to {CONSOLE_ROLE}@'%'"
    # Only a changed setting replaces the collation of an import, or one of ALTER DATABASE.
    default = literal(_DEFAULTS["utf8mb4"])
    yield f"create table if not exists {_APPLIED_SETTING} engine InnoDB select space(64) name"
    yield (
        f"if @@collation_server <> (select if(name = '', {default}, name) from {_APPLIED_SETTING}) "
        f"then execute immediate concat('alter database {DATABASE} comment \"\" collate ', "
        f"@@collation_server); update {_APPLIED_SETTING} set name = @@collation_server; end if"
    )
    yield f"call mysql.{APPLY}()"


def listed(collations: Mapping[str, str]) -> str:
    return ",".join(f"{charset}={name}" for charset, name in collations.items())
