"""Detecting, parsing and adapting dumps, without a server."""

import bz2
import gzip
import io
import lzma
import re
import tarfile
import zipfile
from contextlib import suppress
from itertools import chain, repeat
from pathlib import Path
from random import Random

import pytest

from diegod.database_tools import dump_parser
from diegod.database_tools.dump_extensions import InstalledExtension
from diegod.database_tools.dump_formats import sql_of
from diegod.database_tools.dump_hints import DumpHints
from diegod.database_tools.dump_parser import PartKind, ScriptParser
from diegod.database_tools.dump_repairs import PsqlErrors
from diegod.database_tools.dump_rules import DumpAdapter
from diegod.database_tools.pipes import frame, read_frames
from diegod.database_tools.system import DatabaseToolError

DUMP = (Path(__file__).parents[2] / "databases/dumps/heroku.sql").read_bytes()
SEEDS = 100
FRAGMENTS = (
    *(b"'", b'"', b"$$", b"$a$", b"\\", b";", b"--", b"/*", b"*/", b"(", b")", b"\n", b"\r\n"),
    *(b"\nGRANT ALL ON t TO u;\n", b"\n\\connect x\n", b"\n\\.\n", b" OWNER TO u;", b"\xc3\xa9"),
    *(b"\nCOPY t FROM stdin;\n", b"\n-- PostgreSQL database dump\n", b" end ", b"E"),
)


def chunks(data, size=1000):
    return (data[at : at + size] for at in range(0, len(data), size))


def decoded(data, size=1000):
    return b"".join(sql_of(chunks(data, size), lambda warning: None)[1])


def adapted(data, size=1000, only=""):
    return b"".join(DumpAdapter("staging", only).adapt(chunks(data, size)))


def tarred(data, names=("backup/._export", "backup/export")):
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w:gz") as archive:
        for member in map(tarfile.TarInfo, names):
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return file.getvalue()


def zipped(data):
    with zipfile.ZipFile(file := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("dump.sql", data)
    return file.getvalue()


@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress, lzma.compress, tarred, zipped])
def test_compression_is_detected_and_verified(compress):
    data = compress(DUMP)
    assert decoded(data) == decoded(gzip.compress(data), 7) == DUMP
    for damaged in (data[:-100], data[:500] + b"damage" + data[506:]):
        with pytest.raises(DatabaseToolError):
            decoded(damaged)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_windows_conversions_are_undone(encoding, newline):
    original = DUMP * 2 + b"SELECT 'a\r\nb\r';\n"
    converted = f"\ufeff{original.decode()}".replace("\n", newline).encode(encoding)
    assert decoded(converted) == decoded(converted, 3) == original


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"", "empty"),
        (gzip.compress(b""), "empty"),
        (b"/*M!999999\\- enable the sandbox mode */", "MySQL"),
        (gzip.compress(b"-- MySQL dump 10.13"), "MySQL"),
        (b"--\r\n" * 100 + b"-- MariaDB dump", "MySQL"),
        (b"SQLite format 3\0", "SQLite"),
        (b"PRAGMA foreign_keys=OFF;", "SQLite"),
        (b"\n<!DOCTYPE html>", "HTML"),
        (b"REDIS0011", "RDB"),
        (b"PGDMP\x01\x11\0", "newer"),
        ("PGDMP\x01".encode("utf-16"), "PowerShell"),
        ("SELECT 'Zoë';".encode().decode("cp850").encode("utf-16"), "corrupted"),
        (tarred(b"PGDMP", ["dump/toc.dat"]), "directory format"),
        (tarred(DUMP, ["a.sql", "b.sql"]), "several files"),
        (b"pg_dump: error: connection failed", "starts with 'pg_dump: error"),
        (b"--\r\n" * 100 + b"\\i other.sql", "line 101"),
        (b"SELECT 1;\n\\! true\n", "line 2"),
        (b"SELECT 1\n\\gexec\n", "line 2"),
        (b"BEGIN; CREATE TABLE t ();", "no COMMIT"),
        (b"COPY t FROM stdin;\na\0b\n\\.\n", "NUL"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_unusable_input_is_rejected_with_its_reason(data, reason):
    with pytest.raises(DatabaseToolError, match=reason):
        adapted(decoded(data))


def test_a_truncated_dump_is_rejected():
    for size in range(DUMP.index(b"complete")):
        if size % 50 == 0 or DUMP[size] == ord("\n"):
            with pytest.raises(DatabaseToolError):
                adapted(DUMP[:size])


@pytest.mark.parametrize("size", [1, 1000])
@pytest.mark.parametrize(
    ("data", "expected"),
    [
        ("SELECT 'Zoë';".encode(), []),
        ("SELECT 'Zoë';".encode("latin-1"), ["iconv"]),
        ("SET client_encoding = 'LATIN1';\nSELECT 'Zoë';".encode("latin-1"), []),
        (b"--\n-- Dumped from database version 18.1\n", ["PostgreSQL 18"]),
        (b"-- Dumped from database version 17.5\n", []),
        (b"-- Dumped from database version 9.6.24\n", []),
    ],
)
def test_a_foreign_encoding_and_a_newer_version_are_named(data, expected, size):
    hints = DumpHints(17)
    assert b"".join(hints.observe(chunks(data, size))) == data
    assert all(text in line for text, line in zip(expected, hints.lines(), strict=True))


def test_only_references_to_an_installed_extension_get_its_schema():
    script = b"""CREATE EXTENSION postgis WITH SCHEMA heroku_ext;
        CREATE TABLE heroku_ext.own (a heroku_ext.geometry, b other.geometry);
        INSERT INTO heroku_ext.spatial_ref_sys VALUES ('heroku_ext.geometry');"""
    installed = {"postgis": InstalledExtension("public", ["geometry", "spatial_ref_sys"])}
    text = b"".join(DumpAdapter("staging", "", installed).adapt(chunks(script)))
    assert b'heroku_ext.own (a "public".geometry, b other.geometry)' in text
    assert b"""INTO "public".spatial_ref_sys VALUES ('heroku_ext.geometry')""" in text
    assert b"spatial_ref_sys" not in adapted(script)


def test_only_rows_and_generated_columns_get_a_search_path():
    script = b"""SELECT pg_catalog.set_config('search_path', '', false);
        CREATE VIEW v AS SELECT 1;
        INSERT INTO t VALUES (1);
        INSERT INTO t VALUES (2);
        CREATE VIEW w AS SELECT 1;
        SET search_path = own;
        INSERT INTO t VALUES (3);"""
    paths = [re.findall(rb"SET search_path = ([\w']+)", x) for x in adapted(script).splitlines()]
    assert paths == [[], [], [b"public"], [], [b"''"], [b"own"], []]


@pytest.mark.parametrize(
    ("sqlstate", "field", "missing", "expected"),
    [
        ("42704", "", ["postgis"], ["UPDATE --extension postgis"]),
        ("42883", "QUERY:  unaccent(x)", [], ["set search_path"]),
        ("42883", "", [], []),
        ("23505", "", ["postgis"], []),
        ("23514", "", [], ["NOT VALID"]),
        ("53200", "", [], ["UPDATE --set max_locks_per_transaction=256"]),
    ],
)
def test_the_sqlstate_selects_the_repair(sqlstate, field, missing, expected):
    errors = PsqlErrors(has_line_numbers=True)
    for line in (f"psql:<stdin>:7: ERROR:  {sqlstate}: why", "LOCATION:  f, f.c:1", field):
        errors.add(line)
    assert [*errors.lines] == ["line 7: ERROR:  why", field]
    assert all(x in y for x, y in zip(expected, errors.repairs("UPDATE", missing, 64), strict=True))


def test_an_upload_needs_its_final_frame(tmp_path):
    (tmp_path / "input").write_bytes(frame(b"SELECT 1;"))
    with (tmp_path / "input").open("rb") as file, pytest.raises(DatabaseToolError):
        list(read_frames(file.fileno()))


def test_line_numbers_are_retained():
    assert adapted(DUMP).splitlines().index(b"COMMIT;") == DUMP.splitlines().index(b"COMMIT;")


@pytest.mark.parametrize(
    "script",
    [
        b"ALTER TABLE t RENAME COLUMN owner TO author;",
        b"ALTER TABLE t ADD x int, OWNER TO u;",
        b"CREATE TABLE vault.secrets (); INSERT INTO auth.users VALUES (1);",
        b"CREATE TABLE t (); DROP TABLE t;",
        b"SET standard_conforming_strings = off; SELECT 'a\\';GRANT b;';",
        b"SET search_path = a;\r\nCOPY t FROM stdin;\r\nGRANT a;\r\n\\.\r\nSELECT 'a\r\nb';",
    ],
)
def test_similar_statements_are_unchanged(script):
    assert adapted(decoded(script)) == script + b"\n"


@pytest.mark.parametrize(
    ("statement", "retained"),
    [
        (b"REVOKE ALL ON FUNCTION s.f(a int) FROM PUBLIC;", b"REVOKE ALL ON FUNCTION s.f(a int)"),
        (b"GRANT ALL ON PROCEDURE s.p() TO PUBLIC;", b"GRANT ALL ON PROCEDURE"),
        (
            b"ALTER DEFAULT PRIVILEGES FOR ROLE u REVOKE ALL ON FUNCTIONS FROM PUBLIC;",
            b"ALTER DEFAULT PRIVILEGES REVOKE ALL",
        ),
        (b"GRANT ALL ON FUNCTION s.f() TO u;", b""),
        (b"GRANT ALL ON TABLE t TO PUBLIC;", b""),
    ],
)
def test_only_the_public_privileges_of_routines_are_retained(statement, retained):
    assert retained in adapted(statement) if retained else not adapted(statement).strip()


def test_one_database_of_pg_dumpall_is_selected():
    dump = (
        b"CREATE ROLE u; ALTER DATABASE a SET work_mem = 111;\n"
        b'ALTER DATABASE "b-c" SET work_mem = 222;\n'
        b"\\connect a\nCREATE TABLE first (); COPY first FROM stdin;\n333\n\\.\n"
        b"\\encoding SQL_ASCII\n\\connect -reuse-previous=on \"dbname='b-c'\"\n"
        b"CREATE TABLE second ();"
    )
    words = (b"111", b"222", b"333", b"first", b"second")
    assert [x for x in words if x in adapted(dump, only="b-c")] == [b"222", b"second"]
    for only, reason in (("", "--only b-c"), ("d", "It has: a, b-c")):
        with pytest.raises(DatabaseToolError, match=reason):
            adapted(dump, only=only)


def test_memory_is_bounded(monkeypatch):
    monkeypatch.setattr(dump_parser, "STATEMENT_MB_MAX", 1)
    row = chain([b"COPY t FROM stdin;\n"], repeat(b"x" * 10_000, 200), [b"\n\\."])
    assert max(len(part.text) for part in ScriptParser(row)) < 20_000
    with pytest.raises(DatabaseToolError, match="larger than"):
        list(ScriptParser(chain([b"SELECT '"], repeat(b"x" * 10_000))))


def random_statement(random):
    """Return a statement with misleading content, and its COPY data."""
    text = b"".join(random.choices(FRAGMENTS, k=random.randrange(8)))
    escaped = text.replace(b"\\", b"\\\\")
    values = (
        b"'%b'" % text.replace(b"'", b"''"),
        b"date'%b'" % text.replace(b"'", b"''"),
        b"E'%b'" % escaped.replace(b"'", random.choice((b"''", b"\\'"))),
        b'"%b"' % text.replace(b'"', b'""'),
        b"$body$%b$body$" % text,
        b"a$b$ /* /* %b */ ; */" % text.replace(b"*", b""),
        b"1 --%b\n" % b" ".join(text.split()),
    )
    forms = (
        b"INSERT INTO t VALUES (%b);",
        b"CREATE FUNCTION begin() AS %b;",
        b"CREATE FUNCTION f() BEGIN ATOMIC SELECT CASE WHEN a THEN %b END; SELECT 1; END;",
        b"CREATE RULE r AS ON INSERT TO t DO (SELECT %b; SELECT 1);",
        b"ALTER TABLE t ALTER c SET DEFAULT %b;",
    )
    if random.random() < 0.2:
        return b"COPY t (a) FROM stdin;", b"\n%b\n\\.\n" % escaped
    return random.choice(forms) % random.choice(values), b""


def test_random_data_and_function_bodies_are_unchanged():
    for seed in range(SEEDS):
        random = Random(seed)
        pairs, size = [random_statement(random) for _ in range(6)], random.randint(1, 40)
        texts = [b"".join(each) for each in pairs]
        parts = ScriptParser(chunks(b"".join(texts), size))
        found = [part.text for part in parts if part.kind is PartKind.STATEMENT]
        assert found == [statement for statement, _ in pairs], seed
        assert adapted(b"GRANT a TO b;".join(texts), size) == b"".join(texts) + b"\n", seed


def test_a_randomly_damaged_dump_has_the_same_result_for_each_chunk_size():
    def result(data, size):
        with suppress(DatabaseToolError):
            return adapted(data, size)

    for seed in range(SEEDS):
        random, data = Random(seed), DUMP
        for at in random.sample(range(len(DUMP)), 2):
            data = data[:at] + random.choice(FRAGMENTS) + data[at + random.randrange(9) :]
        assert result(data, random.randint(1, 40)) == result(data, len(data)), seed
