"""Adapts the statements of a dump to this server. Pure.

It changes nothing inside quotes, so it changes no value. It retains the numbers of the lines.
"""

import re
from collections import Counter
from collections.abc import Iterator

from diegod.database_tools.api import DatabaseToolError, peek
from diegod_mariadb.collations import SourceCollations
from diegod_mariadb.dump_ends import DumpEnds
from diegod_mariadb.qualified_names import QualifiedNames
from diegod_mariadb.sql import DATABASE, SYSTEM_DATABASES
from diegod_mariadb.statements import (
    COMMENT,
    NAME,
    PART_BYTES,
    SPACE,
    Gap,
    Splitter,
    token_pattern,
    unquoted,
)

#: A query after each statement prints this word, so the preceding warnings get their line.
MARK = "diegod-statement"


def _pattern(text: str) -> re.Pattern[bytes]:
    """In the text, a space stands for any separator of words."""
    parts = {b"NAME": NAME, b" ": rb"(?>(?:%b|%b)*)" % (SPACE, COMMENT)}
    return re.compile(re.sub(rb"NAME| ", lambda x: parts[x[0]], f" {text}".encode()), re.I)


_ACCOUNT = r"(?:(?:'[^']*+')+|[\w$%.-]++|NAME)"
_CREATE = r"(?:CREATE|ALTER) (?:OR REPLACE )?(?:ALGORITHM = \w++ )?"
_DEFINER = _pattern(rf"{_CREATE}(DEFINER = {_ACCOUNT}(?:\(\)|\s*+@\s*+{_ACCOUNT})?)")
_CODE = _pattern(
    rf"{_CREATE}(?:AGGREGATE )?(TRIGGER|PROCEDURE|FUNCTION|EVENT) (?:IF NOT EXISTS )?"
    r"(?:NAME\.)?(NAME)"
)
_TABLE = _pattern(r"(?:(CREATE) (?:OR REPLACE )?|ALTER )TABLE\b")
_INNER_TABLE = re.compile(rb"(?i)\bCREATE\s++(?:TEMPORARY\s++)?TABLE\b")
_ROWS = _pattern(
    r"(?:INSERT|REPLACE)\b (?:(?:LOW_PRIORITY|DELAYED|IGNORE|INTO)\b )*NAME(?:\.NAME)? "
    r"(?:\((?: NAME ,?)*\) )?VALUES?\b"
)
_SET = _pattern(r"SET\b")
_DATABASE = _pattern(
    r"(?:(USE)\b|(?:CREATE|ALTER|DROP) (?:OR REPLACE )?(?:DATABASE|SCHEMA)\b) "
    r"(?:IF (?:NOT )?EXISTS\b )?(?!(?:DEFAULT|CHARACTER|CHARSET|COLLATE)\b)(NAME)|ALTER DATABASE\b"
)
_SKIPPED = _pattern(
    r"(?:(?P<replication>SET (?:@@)?(?:SESSION\.? )?SQL_LOG_BIN|SET (?:@@)?GLOBAL\.? GTID"
    r"|CHANGE (?:MASTER|REPLICATION)\b|(?:START|STOP) (?:SLAVE|REPLICA)\b)"
    r"|(?P<settings>SET (?:@@)?GLOBAL\b)"
    r"|(?P<privileges>(?:CREATE|ALTER|DROP) (?:USER|ROLE)\b|GRANT\b|REVOKE\b|FLUSH PRIVILEGES))"
)
#: The header of mysqldump, and that of phpMyAdmin in any language.
_NAME_IN_HEADER = re.compile(rb"(?:--|#) (?:(?:Host: .* )?Database: +(\S.*?)|[^:`]+: (`.+`))\s*$")
_SQL_MODE = re.compile(rb"(?i)(?<![\w@])(?:@@)?sql_mode\s*+=")
_FOUR_BYTE_CHARACTER = re.compile(rb"[\xf0-\xf4][\x80-\xbf]{3}")
#: MariaDB ignores the comments for MySQL 5.7 and later. These have columns, values or protection.
_MYSQL_CODE = rb"(?P<version>/\*!(?:507\d\d|80023|80016(?= ENCRYPTION='Y'))(?!\d))"
#: InnoDB rejects these options, or has less space for a row with them.
_TABLE_WORDS = _MYSQL_CODE + (
    rb"|(?P<format>\bROW_FORMAT\s*+=\s*+)(?:FIXED|PAGE|COMPACT|REDUNDANT)\b"
    rb"|(?P<block>\bKEY_BLOCK_SIZE\s*+=\s*+)\d++"
    rb"|\bENGINE[\s=]++[`'\"]?(?P<engine>MRG_MyISAM|MERGE|FEDERATEDX?|CONNECT|SPIDER|SPHINX"
    rb"|OQGRAPH|BLACKHOLE|S3)\b"
)
#: With NO_ENGINE_SUBSTITUTION, a table of another engine is an error, also in stored code. Without
#: the notes, rounding is silent. Without the checks, INSERT IGNORE can silently lose all rows.
_SESSION = (
    b"SET sql_mode = regexp_replace(@@sql_mode, 'TRADITIONAL|NO_ENGINE_SUBSTITUTION', ''), "
    b"sql_notes = 1, unique_checks = 1"
)
#: Many programs declare utf8, which has three bytes, and then write four.
_WIDEN = (
    b"SET @diegod_client = @@character_set_client, @diegod_collation = @@collation_connection, "
    b"character_set_client = replace(@@character_set_client, 'mb3', 'mb4'), "
    b"character_set_connection = replace(@@character_set_connection, 'mb3', 'mb4')"
)
_NARROW = b"SET character_set_client = @diegod_client, collation_connection = @diegod_collation"
#: Only an empty or a padded string explains a harmless warning about a truncated value.
_STRING_END = re.compile(rb"([' ])'(?=\s*+[,)])")
_NOT_IMPORTED = (*SYSTEM_DATABASES, "phpmyadmin")


class DumpFilter:
    def __init__(self, dump: Iterator[bytes], only: str = "", target: str = DATABASE) -> None:
        head, self._dump = peek(dump, PART_BYTES)
        self.skipped: Counter[str] = Counter()
        self.marks = 0
        self.names = QualifiedNames(target)
        self.collations = SourceCollations(head)
        self._only = only
        self._splitter, self._ends = Splitter(), DumpEnds()
        self._databases: dict[str, None] = {}  # of the USE statements
        self._current = ""  # the name of the last one, or that in the header
        self._loaded = ""  # the database whose tables are imported
        self._is_wanted, self._is_wide = True, False
        #: These describe the current statement.
        self._is_sent = self._is_set = self._has_rows = False
        self._string_ends: Counter[bytes] = Counter()

    def script(self) -> Iterator[bytes]:
        """Raises DatabaseToolError if the dump is truncated or ambiguous, or cannot work here."""
        output = bytearray(self._ended(self.collations.session_statement(), _SESSION))
        for each in self._splitter.split(self._dump):
            if isinstance(each, Gap):
                self._read_comment(each.text)
                output += each.text if each.is_command else _newlines(each.text)
                continue
            text = self._start(each.text) if each.is_first else each.text
            output += text if self._is_sent else _newlines(text)
            self._string_ends.update(_STRING_END.findall(text))
            if each.is_last and self._is_sent:
                output += self._finish()
            if len(output) >= PART_BYTES:
                yield bytes(output)
                output.clear()
        self._check_end()
        # A script that has turned autocommit off would otherwise lose its last rows.
        changes = self.collations.changes(self._loaded or self._current)
        yield bytes(output) + self._ended(b"COMMIT", b"UNLOCK TABLES", *changes) + b"\n"

    def _ended(self, *statements: bytes) -> bytes:
        return b"".join(b"%b %b " % (each, self._splitter.delimiter) for each in statements)

    def _read_comment(self, text: bytes) -> None:
        self._ends.read_comment(text, self._splitter.line)
        if not self._current and (header := _NAME_IN_HEADER.match(text)):
            self._current = unquoted(header[1] or header[2])

    def _start(self, text: bytes) -> bytes:
        """Return the adapted start of a statement, after the statements that prepare it."""
        rows = _ROWS.match(text)
        self._is_set, self._has_rows = bool(_SET.match(text)), bool(rows)
        self._string_ends.clear()
        if self._is_set:
            self._ends.read_set(text, self._splitter.line)
        self._is_sent = bool(rows or (text and not self._is_skipped(text))) and self._is_wanted
        if not self._is_sent:
            return text
        if self._is_set and _SQL_MODE.search(text):
            self._splitter.has_escapes = b"NO_BACKSLASH_ESCAPES" not in text.upper()
        is_wide = bool(rows or (_FOUR_BYTE_CHARACTER.search(text) and not self._is_set))
        before = [_WIDEN if is_wide else _NARROW] * (is_wide != self._is_wide)
        self._is_wide = is_wide
        if rows:
            values = text[rows.end() :]
            values = self._edited(values, _MYSQL_CODE) if b"/*!" in values else values
            return self._ended(*before) + self._renamed(rows[0]) + values
        text, table = self._without_definer(text), _TABLE.match(text)
        if code := _CODE.match(text):
            what = f"the {code[1].decode().lower()} {unquoted(code[2])}"
            text = self._renamed(text, f"{what} at line {self._splitter.line}")
        else:
            text = self._renamed(text)
        if table and table[1]:
            self._claim()
            before += self.collations.before_table(self._current, text)
        elif code:
            before += self.collations.changes(self._current)
        if table or _INNER_TABLE.search(text):
            text = self._edited(text, _TABLE_WORDS)
        return self._ended(*before) + text

    def _finish(self) -> bytes:
        self.marks += 1
        empty, padded = self._string_ends[b"'"], self._string_ends[b" "]
        mark = (
            f"SELECT '{MARK}', {self._splitter.line}, {self._has_rows}, {empty}, {padded}".encode()
        )
        return self._splitter.delimiter + b" " + self._ended(mark, *[_SESSION] * self._is_set)

    def _is_skipped(self, text: bytes) -> bool:
        if database := _DATABASE.match(text):
            self.skipped["databases"] += 1
            name = unquoted(database[2]) if database[2] else self._current
            self.collations.declare(name, text[database.end() :])
            self._current = self._current or name
            if database[1]:
                self._databases[name], self._current = None, name
                self._is_wanted = name == self._only if self._only else name not in _NOT_IMPORTED
            return True
        if found := _SKIPPED.match(text):
            self.skipped[found.lastgroup or ""] += 1
        return bool(found)

    def _without_definer(self, text: bytes) -> bytes:
        if not (definer := _DEFINER.match(text)):
            return text
        self.skipped["definers"] += 1
        return text[: definer.start(1)] + _newlines(definer[1]) + text[definer.end() :]

    def _renamed(self, text: bytes, code: str = "") -> bytes:
        old = (self._current, self._only)
        return self.names.renamed(text, old, code, self._splitter.has_escapes)

    def _edited(self, text: bytes, words: bytes) -> bytes:
        def replacement(found: re.Match[bytes]) -> bytes:
            match found.lastgroup:
                case "version":
                    return b"/*!"
                case "format":
                    return found["format"] + b"DYNAMIC"
                case "block" if b"COMPRESSED" not in text.upper():
                    return found["block"] + b"0"
                case "engine":
                    raise DatabaseToolError(
                        f"the table at line {self._splitter.line} has the engine "
                        f"{found['engine'].decode()}, which does not store its own rows. All "
                        "tables use InnoDB here, so convert it, or replace it with a view"
                    )
            return found[0]

        return token_pattern(words, self._splitter.has_escapes).sub(replacement, text)

    def _claim(self) -> None:
        if not self._databases:
            return
        if self._loaded not in ("", self._current):
            why = f"the dump has several databases, such as {self._loaded} and {self._current}"
            raise DatabaseToolError(f"{why}. Select one with --only")
        self._loaded = self._current

    def _check_end(self) -> None:
        self._ends.check()
        if self._only and self._databases and self._only not in self._databases:
            names = ", ".join(self._databases)
            raise DatabaseToolError(f"the dump has no database {self._only}. It has: {names}")


def _newlines(text: bytes) -> bytes:
    return b"\n" * text.count(b"\n")
