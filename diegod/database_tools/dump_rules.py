"""Adapts the SQL of another server to an owner who is not a superuser. Pure.

The rules see only top-level statements, never COPY data or the inside of a function. Each line
retains its number, so psql's errors refer to the user's file.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping

from diegod.database_tools.dump_extensions import ExtensionAdapter, InstalledExtension
from diegod.database_tools.dump_parser import PartKind, ScriptParser, ScriptPart, truncated_error
from diegod.database_tools.system import DatabaseToolError

#: Starts the server's message about an optional statement that has failed.
SKIPPED_MARK = "diegod-skipped: "
_NAME = r'(?:(?:"[^"]*")+|[\w$\x80-\xff]+(?![\w$\x80-\xff]))'
_DEFINE = "(?:CREATE|ALTER|DROP|COMMENT ON)"


def _pattern(text: str) -> re.Pattern[bytes]:
    return re.compile(text.replace(" ", r"\s+").encode(), re.I | re.S)


#: By their description in the report. Those without one are irrelevant for a new database.
_SKIPPED = {
    "owners": _pattern(
        rf"""ALTER (?:"[^"]*"|\([^()]*\)|(?!\sRENAME\s)[^"',(])*?\sOWNER TO {_NAME}\s*;\Z"""
        r"|(RE)?SET (SESSION AUTHORIZATION|ROLE)\b"
    ),
    "privileges": _pattern(r"(GRANT|REVOKE|ALTER DEFAULT PRIVILEGES|SECURITY LABEL)\b"),
    "roles": _pattern(rf"{_DEFINE} (ROLE|GROUP|USER(?! MAPPING\b))\b"),
    "event triggers": _pattern(rf"{_DEFINE} EVENT TRIGGER\b"),
    "replication": _pattern(rf"{_DEFINE} (PUBLICATION|SUBSCRIPTION)\b"),
    "tablespaces": _pattern(rf"{_DEFINE} TABLESPACE\b|SET default_tablespace = (?!'')"),
    "": _pattern(
        rf"{_DEFINE} DATABASE\b|COMMENT ON EXTENSION\b|UPDATE pg_catalog\.pg_database\b"
        r"|CREATE (OR REPLACE )?(TRUSTED )?(PROCEDURAL )?LANGUAGE \W?plpgsql\b"
        r"|SELECT \* FROM pg_catalog\.pg_restore_\w+_stats\("
    ),
}
#: These store no rows, and can need a missing role, extension or setting. The match is reported.
_OPTIONAL = _pattern(
    rf"{_DEFINE} (POLICY {_NAME} ON|SERVER|USER MAPPING FOR|FOREIGN (TABLE|DATA WRAPPER))"
    rf" (ONLY )?{_NAME}(\.{_NAME})?"
    r"|SET (?!session_replication_role|client_encoding|standard_conforming|search_path)"
    r"\w+(?=\s*=| TO\b)"
    rf"|COMMENT ON SCHEMA {_NAME}"
    # Supabase's own objects, and references to them
    r'|CREATE (OR REPLACE )?FUNCTION "?realtime"?\."?list_changes\b"?'
    rf"|ALTER TABLE ONLY \S+ ADD CONSTRAINT {_NAME}"
    r'(?= FOREIGN KEY \([^()]*\) REFERENCES "?auth"?\."?users\b)'
)
#: pg_dump --clean starts with these.
_CLEANING = _pattern(
    rf"DROP\b|ALTER (FOREIGN )?TABLE (IF EXISTS )?(ONLY )?{_NAME}(\.{_NAME})?"
    rf" (ALTER COLUMN {_NAME} )?DROP\b|SELECT pg_catalog\.lo_unlink\("
    r"|CREATE OR REPLACE VIEW \S+ AS SELECT NULL::"
)
#: A dump has rows for these extensions' own schemas or tables, which the target can lack.
_EXTENSION_OBJECTS = {
    "supabase_vault": "vault",
    "pgsodium": "pgsodium",
    "pg_graphql": "graphql",
    "pg_cron": "cron",
    "postgis": "{schema}.spatial_ref_sys",
    "postgis_topology": "topology",
    "postgis_tiger_geocoder": "tiger",
}
#: `supabase db dump` has rows for these schemas, but does not create them. pg_dump does.
_SUPABASE_SCHEMAS = {"auth", "storage", "supabase_functions"}
#: Heroku and Supabase have these schemas in the server's search path.
_EXTENSION_SCHEMAS = ("heroku_ext", "extensions")
_TARGET = _pattern(
    rf"(?:{_DEFINE} (?:OR REPLACE )?SCHEMA (?:IF NOT EXISTS )?(?P<schema>{_NAME}))"
    rf"|(?:{_DEFINE} (?:\w+ ){{1,6}}?|COPY |INSERT INTO |SELECT pg_catalog\.setval\(')"
    rf"(?P<parent>{_NAME})\.(?P<name>{_NAME})"
)
_EXTENSION = _pattern(rf"CREATE EXTENSION (?:IF NOT EXISTS )?({_NAME})(?:.*?\sSCHEMA ({_NAME}))?")
_SCHEMA = _pattern(rf"CREATE SCHEMA (?:IF NOT EXISTS )?({_NAME})(?: AUTHORIZATION {_NAME})?\s*;")
_DATABASE_SETTING = _pattern(rf"ALTER DATABASE ({_NAME}) (SET ({_NAME}).*)")
#: From pg_dump --disable-triggers. It needs a superuser, because it includes the foreign keys.
_ALL_TRIGGERS = _pattern(rf"ALTER TABLE {_NAME}(?:\.{_NAME})? (?:(DISABLE)|ENABLE) TRIGGER ALL;")
_TABLE = _pattern(r"CREATE (UNLOGGED )?TABLE\b")
_SEARCH_PATH = _pattern(r"SET search_path\b|SELECT pg_catalog\.set_config\('search_path', ('')?")
#: These call the functions of generated columns and constraints, which can omit a schema.
_CALLS_FUNCTIONS = _pattern(r"COPY\b|INSERT\b|CREATE (UNLOGGED )?TABLE\b.*\sGENERATED ALWAYS AS \(")
#: With this, the owner could not refresh a view of a table with forced row-level security.
_NO_ROW_SECURITY = _pattern(r"SET row_security = off;")
_TRANSACTION = _pattern(r"(BEGIN|START)\b|(?:COMMIT|END|ROLLBACK|ABORT)(?: \w+)?\s*;")
_ENCODING = _pattern(r"SET client_encoding\b")
_CONNECT = _pattern(r"""\\c(?:onnect)? (?:-reuse-previous=on "dbname='(.*)'"|("[^"]*"|[^\s;]+))""")
_IGNORED_COMMAND = _pattern(
    r"\\((un)?restrict|encoding SQL_ASCII|q?echo|timing|pset|(un)?set (ON_ERROR_STOP|ECHO|QUIET))\b"
)
_ENCODING_COMMAND = _pattern(r"\\encoding '?([\w-]+)")
_BOUNDARY = _pattern(r"-- PostgreSQL database (?:cluster )?dump( complete)?\s*\Z")


class DumpAdapter:
    """Adapts one dump to the database `target`. `only` selects a database of pg_dumpall."""

    def __init__(
        self,
        target: str,
        only: str = "",
        installed: Mapping[str, InstalledExtension] | None = None,
        *,
        is_utf8: bool = False,
    ) -> None:
        self.extensions = ExtensionAdapter(installed or {})
        self.skipped: Counter[str] = Counter()
        self.has_header = False
        self._target, self._only, self._is_utf8 = target.encode(), only, is_utf8
        self._database = ""
        self._databases: set[str] = set()
        self._database_with_tables: str | None = None
        self._skipped_objects = {"_heroku"}
        self._schemas: set[str] = set()
        self._settings: list[tuple[str, bytes]] = []
        self._open_dumps = self._transaction_line = 0
        self._has_statements = self._has_created = self._is_supabase = False
        self._has_empty_path = self._has_replaced_path = False

    def adapt(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        """Adapt the dump. Raises DatabaseToolError; truncation is detected only at the end."""
        statement = after_data = b""
        for part in ScriptParser(chunks):
            if after_data and part.kind is not PartKind.DATA:
                yield after_data
                after_data = b""
            if part.kind is PartKind.STATEMENT:
                statement, after_data = self.extensions.merging_copy(self._statement(part))
                text = statement and self._search_path_for(part.text) + statement
            elif part.kind is PartKind.DATA:
                text = part.text if statement else b""
            elif part.kind is PartKind.COMMAND:
                text = self._command(part)
            else:
                text = part.text
                if boundary := _BOUNDARY.match(text):
                    self.has_header = True
                    self._open_dumps += -1 if boundary[1] else 1
            if text is not part.text:
                text += b"\n" * (part.text.count(b"\n") - text.count(b"\n"))
            yield text
        self._check_complete()
        # The settings of pg_dumpall's databases precede the tables, which select the database.
        source = self._only or self._database_with_tables or self._database
        yield after_data
        yield b"".join(text for database, text in self._settings if source in ("", database))

    def _check_complete(self) -> None:
        if self._open_dumps > 0:
            why = 'it lacks the line "-- PostgreSQL database dump complete"'
            raise DatabaseToolError(f"{truncated_error(why)}. If you edited it, append that line")
        if self._transaction_line:
            raise truncated_error(f"the transaction at line {self._transaction_line} has no COMMIT")
        if not self._has_statements:
            raise truncated_error("it has no statements")
        if self._only and self._only not in self._databases:
            names = ", ".join(sorted(self._databases - {"template1"}))
            fix = f"It has: {names}" if names else "Omit --only"
            raise DatabaseToolError(f"the dump has no database named {self._only}. {fix}")

    def _command(self, part: ScriptPart) -> bytes:
        if found := _CONNECT.match(part.text):
            if (name := _unquoted(found[1] or found[2] or b"")) != "-":
                self._database = name
                self._databases.add(name)
        elif not _IGNORED_COMMAND.match(part.text):
            if found := _ENCODING_COMMAND.match(part.text):
                return b"" if self._is_utf8 else b"SET client_encoding = '%b';" % found[1]
            raise DatabaseToolError(
                f"line {part.line}: the psql command {_unquoted(part.text.split()[0][:20])} is not "
                "supported. Remove it, or create the dump with pg_dump"
            )
        return b""

    def _is_selected(self, database: str) -> bool:
        return database == self._only if self._only else database != "template1"

    def _statement(self, part: ScriptPart) -> bytes:
        text, self._has_statements = part.text, True
        if found := _DATABASE_SETTING.match(text):
            self._note_setting(found)
            return b""
        if (reason := self._skip_reason(text)) is not None:
            self.skipped.update([reason] if reason else [])
            return b""
        if not self._has_created and _CLEANING.match(text):
            return _optional(text)
        self._has_created |= text[:6].upper() == b"CREATE"
        if _TABLE.match(text):
            self._check_single_database()
        elif found := _TRANSACTION.match(text):
            self._transaction_line = part.line if found[1] else 0
        return self._rewritten(self.extensions.redirected(text))

    def _search_path_for(self, text: bytes) -> bytes:
        """Return the statement that replaces pg_dump's empty search path, or restores it."""
        if found := _SEARCH_PATH.match(text):
            self._has_empty_path, self._has_replaced_path = bool(found[1]), False
        needs_path = self._has_empty_path and bool(_CALLS_FUNCTIONS.match(text))
        if needs_path == self._has_replaced_path:
            return b""
        self._has_replaced_path = needs_path
        schemas = ", ".join(("public", *_EXTENSION_SCHEMAS)) if needs_path else "''"
        return f"SET search_path = {schemas}; ".encode()

    def _skip_reason(self, text: bytes) -> str | None:
        for reason, pattern in _SKIPPED.items():
            if pattern.match(text):
                return reason
        if not self._is_selected(self._database):
            return f"tables of the database {self._database}" if _TABLE.match(text) else ""
        if found := _TARGET.match(text):
            schema = _unquoted(found["schema"] or found["parent"])
            if found["schema"]:
                self._schemas.add(schema)
            if self._is_supabase and schema in _SUPABASE_SCHEMAS - self._schemas:
                return f"the content of {schema}, which only pg_dump exports completely"
            for name in (schema, f"{schema}.{_unquoted(found['name'] or b'')}"):
                if name in self._skipped_objects:
                    return f"the content of {name}"
        return "" if self._is_utf8 and _ENCODING.match(text) else None

    def _rewritten(self, text: bytes) -> bytes:
        if found := _EXTENSION.match(text):
            return self._extension(text, found[1], found[2] or b"")
        if found := _SCHEMA.match(text):
            return b"CREATE SCHEMA IF NOT EXISTS %b;" % found[1]
        if found := _ALL_TRIGGERS.match(text):
            return b"SET session_replication_role = %b;" % (b"replica" if found[1] else b"origin")
        if _NO_ROW_SECURITY.match(text):
            return b"SET row_security = on;"
        if found := _OPTIONAL.match(text):
            return _optional(text, found[0])
        return text

    def _check_single_database(self) -> None:
        if self._database_with_tables not in (None, self._database):
            raise DatabaseToolError(
                f"the dump has tables in several databases, including {self._database_with_tables} "
                f"and {self._database}. Select one, for example with --only {self._database}"
            )
        self._database_with_tables = self._database

    def _note_setting(self, found: re.Match[bytes]) -> None:
        name = _unquoted(found[3]).lower()
        # The source is often made read-only for its last dump.
        if name in ("default_transaction_read_only", "role", "tablespace"):
            self.skipped[f"the setting {name}"] += 1
            return
        text = b"ALTER DATABASE %b %b" % (self._target, found[2])
        self._settings.append((_unquoted(found[1]), _optional(text, b"the setting " + found[3])))

    def _extension(self, text: bytes, name: bytes, schema: bytes) -> bytes:
        self._is_supabase |= _unquoted(name) == "supabase_vault"
        self.extensions.request(_unquoted(name), _unquoted(schema))
        objects = _EXTENSION_OBJECTS.get(_unquoted(name))
        if objects and _unquoted(name) not in self.extensions.installed:
            self._skipped_objects.add(objects.format(schema=_unquoted(schema) or "public"))
        if schema and not _unquoted(schema).startswith("pg_"):
            text = b"CREATE SCHEMA IF NOT EXISTS %b; %b" % (schema, text)
        text = _optional(text, b"the extension " + name)
        if _unquoted(schema) in _EXTENSION_SCHEMAS:
            path = b'"$user", public, ' + schema
            text += b"ALTER DATABASE %b SET search_path = %b;" % (self._target, path)
        return text


def _unquoted(name: bytes) -> str:
    return name.strip(b'"').decode(errors="replace")


def _optional(statement: bytes, subject: bytes = b"") -> bytes:
    """Tolerate a missing object, feature or permission. With a subject, the server reports it."""
    message = _dollar_quoted(SKIPPED_MARK.encode() + b" ".join(subject.split()))
    handler = b"RAISE INFO '%%: %%', %b, SQLERRM" % message if subject else b"NULL"
    block = (
        b"BEGIN EXECUTE %b; EXCEPTION WHEN syntax_error_or_access_rule_violation OR "
        b"feature_not_supported OR invalid_schema_name OR invalid_parameter_value OR "
        b"dependent_objects_still_exist THEN %b; END"
    )
    return b"DO %b;" % _dollar_quoted(block % (_dollar_quoted(statement), handler))


def _dollar_quoted(text: bytes) -> bytes:
    tag = b"$q"
    while tag in text:
        tag += b"q"
    return b"%b$%b%b$" % (tag, text, tag)
