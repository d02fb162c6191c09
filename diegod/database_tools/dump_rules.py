"""Adapts the SQL of another server to an owner who is not a superuser. Pure.

The rules see only top-level statements, never COPY data or the inside of a function. Each line
retains its number, so psql's errors refer to the user's file.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping

from diegod.database_tools.dump_extensions import ExtensionAdapter, InstalledExtension
from diegod.database_tools.dump_locale import CREATE_DATABASE, locale_options
from diegod.database_tools.dump_parser import (
    NAME,
    PartKind,
    ScriptParser,
    ScriptPart,
    statement_pattern,
    truncated_error,
)
from diegod.database_tools.row_security import RowSecurity
from diegod.database_tools.system import DatabaseToolError

#: Starts the server's message about an optional statement that has failed.
SKIPPED_MARK = "diegod-skipped: "
_DEFINE = "(?:CREATE|ALTER|DROP|COMMENT ON)"
#: By their description in the report. Those without one are irrelevant for a new database.
_SKIPPED = {
    "owners": statement_pattern(
        rf"""ALTER (?:"[^"]*"|\([^()]*\)|(?!\sRENAME\s)[^"',(])*?\sOWNER TO {NAME}\s*;\Z"""
        r"|(RE)?SET (SESSION AUTHORIZATION|ROLE)\b"
    ),
    "privileges": statement_pattern(r"(GRANT|REVOKE|ALTER DEFAULT PRIVILEGES|SECURITY LABEL)\b"),
    "roles": statement_pattern(rf"{_DEFINE} (ROLE|GROUP|USER(?! MAPPING\b))\b"),
    "event triggers": statement_pattern(rf"{_DEFINE} EVENT TRIGGER\b"),
    "replication": statement_pattern(rf"{_DEFINE} (PUBLICATION|SUBSCRIPTION)\b"),
    "tablespaces": statement_pattern(rf"{_DEFINE} TABLESPACE\b|SET default_tablespace = (?!'')"),
    "": statement_pattern(
        rf"{_DEFINE} DATABASE\b|COMMENT ON EXTENSION\b|UPDATE pg_catalog\.pg_database\b"
        r"|CREATE (OR REPLACE )?(TRUSTED )?(PROCEDURAL )?LANGUAGE \W?plpgsql\b"
        r"|SELECT \* FROM pg_catalog\.pg_restore_\w+_stats\("
    ),
}
#: Without these, a read-only role could call each function, also one with SECURITY DEFINER.
_PUBLIC_ROUTINES = statement_pattern(
    rf"(?:(ALTER DEFAULT PRIVILEGES)(?: FOR ROLE {NAME})?(?=\s))?(\s*(?:IN SCHEMA {NAME} )?"
    r"(?:GRANT|REVOKE) \w+ ON (?:ALL )?(?:FUNCTION|PROCEDURE|ROUTINE)S?\s.*\bPUBLIC;)\Z"
)
#: These store no rows, and can need a missing role, extension or setting. The match is reported.
_OPTIONAL = statement_pattern(
    rf"{_DEFINE} (POLICY {NAME} ON|SERVER|USER MAPPING FOR|FOREIGN (TABLE|DATA WRAPPER))"
    rf" (ONLY )?{NAME}(\.{NAME})?"
    r"|SET (?!session_replication_role|client_encoding|standard_conforming|search_path)"
    r"\w+(?=\s*=| TO\b)"
    rf"|COMMENT ON SCHEMA {NAME}"
    # Supabase's own objects, and references to them
    r'|CREATE (OR REPLACE )?FUNCTION "?realtime"?\."?list_changes\b"?'
    rf"|ALTER TABLE ONLY \S+ ADD CONSTRAINT {NAME}"
    r'(?= FOREIGN KEY \([^()]*\) REFERENCES "?auth"?\."?users\b)'
)
#: pg_dump --clean starts with these.
_CLEANING = statement_pattern(
    rf"DROP\b|ALTER (FOREIGN )?TABLE (IF EXISTS )?(ONLY )?{NAME}(\.{NAME})?"
    rf" (ALTER COLUMN {NAME} )?DROP\b|SELECT pg_catalog\.lo_unlink\("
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
_TARGET = statement_pattern(
    rf"(?:{_DEFINE} (?:OR REPLACE )?SCHEMA (?:IF NOT EXISTS )?(?P<schema>{NAME}))"
    rf"|(?:{_DEFINE} (?:\w+ ){{1,6}}?|COPY |INSERT INTO |SELECT pg_catalog\.setval\(')"
    rf"(?P<parent>{NAME})\.(?P<name>{NAME})"
)
_EXTENSION = statement_pattern(
    rf"CREATE EXTENSION (?:IF NOT EXISTS )?({NAME})(?:.*?\sSCHEMA ({NAME}))?"
)
_SCHEMA = statement_pattern(
    rf"CREATE SCHEMA (?:IF NOT EXISTS )?({NAME})(?: AUTHORIZATION {NAME})?\s*;"
)
_DATABASE_SETTING = statement_pattern(rf"ALTER DATABASE ({NAME}) (SET ({NAME}).*)")
#: From pg_dump --disable-triggers. It needs a superuser, because it includes the foreign keys.
_ALL_TRIGGERS = statement_pattern(
    rf"ALTER TABLE {NAME}(?:\.{NAME})? (?:(DISABLE)|ENABLE) TRIGGER ALL;"
)
_TABLE = statement_pattern(r"CREATE (UNLOGGED )?TABLE\b")
_SEARCH_PATH = statement_pattern(
    r"SET search_path\b|SELECT pg_catalog\.set_config\('search_path', ('')?"
)
#: These call the functions of generated columns and constraints, which can omit a schema.
_CALLS_FUNCTIONS = statement_pattern(
    r"COPY\b|INSERT\b|CREATE (UNLOGGED )?TABLE\b.*\sGENERATED ALWAYS AS \("
)
#: With this, the owner could not refresh a view of a table with forced row-level security.
_NO_ROW_SECURITY = statement_pattern(r"SET row_security = off;")
_TRANSACTION = statement_pattern(r"(BEGIN|START)\b|(?:COMMIT|END|ROLLBACK|ABORT)(?: \w+)?\s*;")
_ENCODING = statement_pattern(r"SET client_encoding\b")
_CONNECT = statement_pattern(
    r"""\\c(?:onnect)? (?:-reuse-previous=on "dbname='(.*)'"|("[^"]*"|[^\s;]+))"""
)
_IGNORED_COMMAND = statement_pattern(
    r"\\((un)?restrict|encoding SQL_ASCII|q?echo|timing|pset|(un)?set (ON_ERROR_STOP|ECHO|QUIET))\b"
)
_ENCODING_COMMAND = statement_pattern(r"\\encoding '?([\w-]+)")
_BOUNDARY = statement_pattern(r"-- PostgreSQL database (?:cluster )?dump( complete)?\s*\Z")


class DumpAdapter:
    """Adapts one dump to the database `target`. `only` selects a database of pg_dumpall."""

    def __init__(
        self,
        target: str,
        only: str = "",
        installed: Mapping[str, InstalledExtension] | None = None,
        *,
        is_utf8: bool = False,
        row_security: RowSecurity | None = None,
    ) -> None:
        self.extensions = ExtensionAdapter(installed or {})
        self.row_security = row_security or RowSecurity()
        self.skipped: Counter[str] = Counter()
        self.has_header = False
        self._target, self._only, self._is_utf8 = target.encode(), only, is_utf8
        self._database = ""
        self._databases: set[str] = set()
        self._locales: dict[str, str] = {}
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
        yield after_data
        yield b"".join(text for database, text in self._settings if self._source in ("", database))

    @property
    def locale(self) -> str | None:
        """After `adapt`, the source's `locale_options`. None: the dump does not name them."""
        return self._locales.get(self._source)

    @property
    def _source(self) -> str:
        """The settings of pg_dumpall's databases precede the tables, which select the database."""
        return self._only or self._database_with_tables or self._database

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
        if found := CREATE_DATABASE.match(text):
            self._locales[_unquoted(found[1])] = locale_options(found[2])
        if self._is_selected(self._database):
            self.row_security.observe(text)
            if found := _PUBLIC_ROUTINES.match(text):
                return _optional(self.extensions.redirected(b"".join(found.groups(b""))))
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
        if not (text := self.row_security.adapted(text)):
            self.skipped["policies for other roles"] += 1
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
