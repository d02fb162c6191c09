"""`db import` and `db export` on real servers."""

import gzip
from pathlib import Path

DUMPS = Path(__file__).with_name("dumps")
HEROKU = DUMPS / "heroku.sql"
TABLES = "select count(*) from pg_stat_user_tables"
DATABASES = "select datname from pg_database where datdba = 'owner'::regrole order by 1"
CONTENT = """
    select * from notes order by id; select lo_get(4242), script(); show timezone;
    select id from notes where body = 'ZOË''S'; select to_regnamespace('_heroku') is null;
    select reltuples, (select count(*) from pg_policy) from pg_class where relname = 'notes';
    select last_analyze is not null from pg_stat_user_tables; select earlier()
"""
EXPECTED = r"""1|GRANT ALL ON notes TO u1;|[1,2]
2|Zoë's|
\x6869|
GRANT ALL ON notes TO u1;
\connect other

Europe/Paris
2
t
2|1
t
7"""


def error_of(db, *arguments, given=b""):
    result = db.attempt(*arguments, given=given)
    assert result.status, result.err
    return result.err


def test_a_dump_from_heroku_is_imported_exported_and_imported_again(db, tmp_path):
    db.run("create", "shop", "-m", "128")
    db.sql("shop", "create function earlier() returns int return 7")
    dump = HEROKU.read_bytes()
    for given, reason in (
        (dump[: dump.index(b"CREATE INDEX")], "truncated"),
        (dump.replace(b"(id);", b"(missing);"), "line 85: ERROR"),
        (dump + b"COPY public.notes TO PROGRAM 'true';", "permission denied"),
    ):
        assert reason in error_of(db, "import", "shop", "-", given=given)
    assert db.sql("shop", f"{TABLES}; {DATABASES}") == "0\napp"

    report = db.run("import", "shop", "-", given=gzip.compress(dump)).err
    for skipped in ("postgis", "postgres_fdw", "analysts", "owners", "event triggers", "_heroku"):
        assert skipped in report
    assert "not-for-logs" not in report
    assert db.sql("shop", CONTENT) == EXPECTED

    file = tmp_path / "shop.dump"
    db.sql("shop", "create database app_queue")
    assert "app_queue" in db.run("export", "shop", str(file)).err
    exported = file.read_bytes()
    assert db.attempt("export", "shop", str(file)).status
    assert (file.read_bytes(), file.stat().st_mode & 0o777) == (exported, 0o600)
    assert [*tmp_path.iterdir()] == [file]

    rejected = error_of(db, "import", "shop", str(file))
    assert f"db import shop {file} --as shop-2" in rejected
    assert "db bind shop-2" in rejected
    assert "truncated" in error_of(
        db, "import", "shop", "-", "--as", "shop-2", given=exported[:-20]
    )
    assert db.run("ls", "-o", "name").out.split() == ["shop"]
    db.run("import", "shop", str(file), "--as", "shop-2")
    assert db.sql("shop-2", CONTENT) == EXPECTED
