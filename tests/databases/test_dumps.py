"""`db import` and `db export` on real servers."""

import gzip
import json
import re
import shlex
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.cluster.terminal import ended
from tests.cluster.waiting import until

pytestmark = pytest.mark.timeout(1800)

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


def run_repair(db, error):
    db.run(*shlex.split(re.search(r"diegod db (update .*)", error)[1]))


def replace_database(db, name):
    script = "set statement_timeout = 0; drop database app; create database app"
    db.sql(name, f"\\c postgres\n{script}")


def export_and_import(db, name):
    dump = db.run("export", name).stdout
    replace_database(db, name)
    db.run("import", name, "-", given=dump)


def test_a_dump_from_heroku_is_imported_exported_and_imported_again(db, tmp_path):
    db.run("create", "shop", "-m", "128")
    db.sql("shop", "create function earlier() returns int return 7")
    dump = HEROKU.read_bytes()
    for given, reason in (
        (dump[: dump.index(b"CREATE INDEX")], "truncated"),
        (dump.replace(b"(id);", b"(missing);"), "line 85: ERROR"),
        ("create table t as select 'Zoë' as name;".encode("latin-1"), "iconv"),
        (dump + b"COPY public.notes TO PROGRAM 'true';", "permission denied"),
    ):
        assert reason in error_of(db, "import", "shop", "-", given=given)
    assert db.sql("shop", f"{TABLES}; {DATABASES}") == "0\napp"

    choice = ("--row-security", "enforce:public")
    report = db.run("import", "shop", "-", *choice, given=gzip.compress(dump)).err
    for skipped in ("postgis", "postgres_fdw", "policies", "owners", "event triggers", "_heroku"):
        assert skipped in report
    assert "not-for-logs" not in report
    assert db.sql("shop", CONTENT) == EXPECTED

    file = tmp_path / "shop.dump"
    db.run("export", "shop", str(file))
    exported = file.read_bytes()
    assert exported.startswith(b"PGDMP")
    assert db.attempt("export", "shop", str(file)).status
    assert (file.read_bytes(), file.stat().st_mode & 0o777) == (exported, 0o600)
    assert [*tmp_path.iterdir()] == [file]

    rejected = error_of(db, "import", "shop", str(file))
    assert f"db import shop {file} --as shop-2" in rejected
    assert "--from" not in rejected
    assert "truncated" in error_of(
        db, "import", "shop", "-", "--as", "shop-2", given=exported[:-20]
    )
    assert db.run("ls", "-o", "name").out.split() == ["shop"]
    assert "db bind shop-2 APP" in db.run("import", "shop", str(file), "--as", "shop-2").err
    assert db.sql("shop-2", CONTENT) == EXPECTED


def test_all_databases_of_a_server_are_exported_and_imported_together(db):
    def rows(server):
        return db.sql(server, "".join(f"{each}\nselect count(*) from t;" for each in connects))

    odd = "host=x ../Zoë"
    connects = ("\\c app", "\\c app_queue", f"\\c \"dbname='{odd}'\"")
    db.run("create", "shop", "-m", "128")
    db.run("create", "copy", "-m", "128")
    db.sql("shop", f'create database app_queue; create database "{odd}"')
    for connect, count in zip(connects, (1, 600_000, 3), strict=True):
        values = f"select md5(n::text) from generate_series(1, {count}) n"
        db.sql("shop", f"{connect}\ncreate table t as {values}")
    archive = db.run("export", "shop").stdout
    extracted = subprocess.run(["tar", "-xO", "app_queue"], input=archive, capture_output=True)
    assert extracted.stdout.startswith(b"PGDMP")
    assert len(extracted.stdout) > 8 << 20

    assert "truncated" in error_of(db, "import", "copy", "-", given=archive[:-2000])
    assert db.sql("copy", f"{TABLES}; {DATABASES}") == "0\napp"
    db.sql("copy", "create database app_queue;\n\\c app_queue\ncreate table mine ()")
    assert "already has tables" in error_of(db, "import", "copy", "-", given=archive)
    db.sql("copy", "\\c app_queue\ndrop table mine")
    assert "3 tables" in db.run("import", "copy", "-", given=archive).err
    assert rows("copy") == "1\n600000\n3"
    assert db.sql("copy", DATABASES).splitlines() == ["app", "app_queue", odd]

    replace_database(db, "copy")
    db.run("import", "copy", "-", "--only", odd, given=archive)
    assert db.sql("copy", "select count(*) from t") == "3"

    db.cluster.run("exec", "copy", "--", "psql", "-c", "create table by_hand ()")
    assert b"postgres/000000" in db.run("export", "copy").stdout
    db.sql("shop", "alter database app_queue allow_connections false")
    assert "app_queue" in error_of(db, "export", "shop")


def test_the_formats_of_pg_dump_pg_dumpall_and_supabase_are_imported(db):
    db.run("create", "shop", "-m", "128")
    db.sql("shop", "create table t as select E'a;\\n\\\\.\\r\\n''b' as x; create database empty")
    db.sql("shop", "alter table t add primary key (x), add foreign key (x) references t")
    expected = db.sql("shop", "select md5(x) from t")
    for command in (
        "pg_dumpall --clean | gzip",  # Coolify
        "cd /tmp; pg_dump -Fc -xO -f export app; tar cz export",  # Dokku
        "pg_dump -Ft app",
        "pg_dump --schema-only app; pg_dump --data-only --disable-triggers app",
        "pg_dump -Z zstd --clean --inserts --quote-all-identifiers app",
        "pg_dump -Z lz4 --create --clean --if-exists --use-set-session-authorization app",
    ):
        dump = db.cluster.run("exec", "shop", "--", "sh", "-ec", command).stdout
        db.sql("shop", "drop table t")
        db.run("import", "shop", "-", given=dump)
        assert db.sql("shop", "select md5(x) from t") == expected, command

    db.sql("shop", "drop table t")
    supabase = ("import", "shop", str(DUMPS / "supabase.sql"), "--row-security")
    assert "Own profile" in error_of(db, *supabase, "enforce")
    report = db.run(*supabase, "bypass").err
    for text in ("profiles_id_fkey", "content of auth", "cannot be verified"):
        assert text in report
    assert db.sql("shop", "select name, uuid_nil() <> id from profiles") == "original|t"


TENANTS = """
    create role migrator; create role web; create role admin;
    create database source; \\c source
    create table invoices (tenant text, is_draft bool);
    insert into invoices values ('ann', false), ('ann', true), ('bob', false);
    alter table invoices owner to migrator, enable row level security;
    grant select on invoices to web;
    create policy own on invoices using (tenant = current_setting('app.tenant'));
    create policy no_drafts on invoices as restrictive to web using (not is_draft);
    create policy everything on invoices to admin using (true);
    create view listed as table invoices;
    create materialized view total as select count(*) from invoices;
    create function counted() returns int security definer return (select count(*) from invoices);
    revoke all on function counted from public;
"""
AS_TENANT = """
    set app.tenant = 'ann'; select count(*) from invoices; select count(*) from listed;
    select counted(); table total; select has_function_privilege('public', 'counted()', 'execute')
"""


def dump_of(db, server, database, script):
    psql = ("exec", "-i", server, "--", "psql", "-vON_ERROR_STOP=1")
    db.cluster.dev.run(*psql, given=script.encode()).succeeded()
    return db.cluster.run("exec", server, "--", "pg_dump", "-Fc", database).stdout


def test_an_import_weakens_no_row_level_security(db):
    def unenforced():
        return json.loads(db.run("show", "shop", "-o", "json").out)["unenforced_policy_tables"]

    db.run("create", "shop", "-m", "128")
    dump = dump_of(db, "shop", "source", TENANTS)
    dump_of(db, "shop", "app", "drop database source; drop role migrator, web, admin")
    command = ("import", "shop", "-", "--row-security")
    assert "public.invoices" in error_of(db, "import", "shop", "-", given=dump)
    assert "admin, web" in error_of(db, *command, "enforce", given=dump)
    assert "no policy is for wbe" in error_of(db, *command, "enforce:wbe", given=dump)
    assert db.attempt(*command, "enforced", given=dump).status == 2
    assert db.sql("shop", f"{TABLES}; {DATABASES}") == "0\napp"

    db.run(*command, "enforce:web", given=dump)
    assert (db.sql("shop", AS_TENANT).split(), unenforced()) == (["1", "1", "1", "3", "f"], [])

    replace_database(db, "shop")
    db.run(*command, "bypass", given=dump)
    export_and_import(db, "shop")
    assert db.sql("shop", AS_TENANT).split() == ["3", "3", "3", "3", "f"]
    assert unenforced() == ["public.invoices"]
    assert "bypass it in public.invoices" in db.run("show", "shop").out


def test_text_retains_its_characters_its_order_and_its_case(db):
    table = """create table t (name text, folded text generated always as (lower(name)) stored);
        insert into t values ('a'), ('B'), ('É');"""
    db.run("create", "shop", "-m", "128")
    create = "create database source template template0 encoding 'LATIN1' locale 'C'"
    dump = dump_of(db, "shop", "source", f"{create};\n\\c source\n\\encoding UTF8\n{table}")
    for size in range(300, len(dump), 300):
        assert "truncated" in error_of(db, "import", "shop", "-", given=dump[:size])
    db.run("import", "shop", "-", given=dump)
    assert db.sql("shop", "select folded from t order by name").split() == ["b", "a", "É"]

    replace_database(db, "shop")
    source = "CREATE DATABASE d WITH LOCALE = '{}.UTF-8';\n\\connect d\n" + table
    assert "t.folded" in error_of(db, "import", "shop", "-", given=source.format("tr_TR").encode())
    assert "de_DE" in db.run("import", "shop", "-", given=source.format("de_DE").encode()).err


UNUSUAL = """
    set statement_timeout = 0;
    create extension unaccent;
    create function plain(x text) returns text immutable language plpgsql
        as 'begin return unaccent(x); end';
    create function inlined(x text) returns text immutable language sql as 'select plain(x)';
    create table p (n text check (plain(n) <> ''), s text generated always as (inlined(n)) stored);
    insert into p values ('é');
    alter table p enable row level security, force row level security;
    create policy everyone on p using (true);
    create materialized view counted as select count(*) from p;
    create table many as select generate_series(1, 500000) n;
    create index on many (n);
"""
#: PostgreSQL 17 builds an index with a fixed search path, but earlier versions do not.
INDEXED = b"""
    create function f(x text) returns text immutable language sql as 'select unaccent(x)';
    create extension unaccent; create table t as select 'a' as x; create index on t (f(x));
"""


def test_an_own_export_is_imported_or_the_repair_is_printed(db):
    db.run("create", "shop", "-m", "128", "--set", "statement_timeout=100ms")
    error = error_of(db, "import", "shop", "-", given=b"set check_function_bodies = 0;" + INDEXED)
    assert "set search_path = public" in error
    repaired = INDEXED.replace(b"immutable", b"immutable set search_path = public")
    db.run("import", "shop", "-", given=b"set check_function_bodies = 0;" + repaired)

    replace_database(db, "shop")
    db.sql("shop", UNUSUAL)
    export_and_import(db, "shop")
    assert db.sql("shop", "select s, count from p, counted") == "e|1"


def test_too_few_locks_for_all_tables_name_their_setting(db):
    def tables(count):
        return "".join(f"create table t{n} ();\n" for n in range(count))

    few_locks = ("--set", "max_locks_per_transaction=10")
    db.run("create", "shop", "-m", "256", *few_locks)
    script = f"begin; {tables(4000)} commit;".encode()
    error = error_of(db, "import", "shop", "-", given=script)
    assert "diegod db update shop --set max_locks_per_transaction=40" in error
    db.run("import", "shop", "-", given=tables(4000).encode())
    error = error_of(db, "export", "shop")
    assert "diegod db update shop --set max_locks_per_transaction=64" in error
    run_repair(db, error)
    export_and_import(db, "shop")
    assert db.sql("shop", TABLES) == "4000"


@contextmanager
def started(db, *arguments, given):
    """Yield a command whose input remains open."""
    with db.cluster.dev.terminal.start("db", *arguments, stdin=subprocess.PIPE) as process:
        try:
            process.stdin.write(given)
            process.stdin.flush()
            yield process
        finally:
            process.kill()


def test_interrupted_and_concurrent_imports_lose_nothing(db):
    def await_session(mark):
        query = f"select 1 from pg_stat_activity where query like 'select ''{mark}%'"
        until(mark, lambda: db.sql("shop", query), 60)

    db.run("create", "shop", "-m", "128")
    script = b"begin; create table imported (); commit; select 'loaded';" + b"\n" * 8192
    with started(db, "import", "shop", "-", given=script):
        await_session("loaded")
        until("the progress", lambda: "KB sent" in db.run("show", "shop").out, 30)
    until("the killed client's cleanup", lambda: db.sql("shop", DATABASES) == "app", 90)
    assert db.sql("shop", TABLES) == "0"

    with started(db, "import", "shop", "-", given=script) as importing:
        await_session("loaded")
        db.sql("shop", "create table migrated as select 1")
        assert "already has tables" in ended(importing).err
    assert db.sql("shop", f"table migrated; drop table migrated; {DATABASES}") == "1\napp"

    db.sql("shop", "create database diegod_import")  # as after a power failure
    transaction = b"begin; create table uncommitted (); select 'connected';\n"
    with (
        started(db, "shell", "shop", given=transaction),
        started(db, "import", "shop", "-", given=script) as first,
    ):
        await_session("connected")
        await_session("loaded")
        with started(db, "import", "shop", "-", given=script) as second:
            assert any(b"is busy with the import" in line for line in second.stderr)
            ended(first).succeeded()
            assert "already has tables" in ended(second).err
    tables = "select relname from pg_stat_user_tables"
    assert db.sql("shop", f"{tables}; {DATABASES}") == "imported\napp"


def test_valkey_is_exported_as_an_rdb_file(db):
    db.run("create", "jobs", "--engine", "valkey")
    db.run("shell", "jobs", "--", "set", "key", "value")
    rdb = db.run("export", "jobs").stdout
    check = ("sh", "-c", "cat >/tmp/x.rdb; valkey-check-rdb /tmp/x.rdb")
    checked = db.cluster.dev.run("exec", "-i", "jobs", "--", *check, given=rdb).succeeded()
    assert "1 keys read" in checked.out
    assert "only PostgreSQL" in error_of(db, "import", "jobs", "-", given=rdb)
