"""Deletes rows under pgbench, restores the second before, and checks what the Django app sees."""

from tests.cluster.waiting import until
from tests.databases.records import abandon, await_success, check_mistaken_commands
from tests.push.request_loop import no_failed_request

_HISTORY = (
    "select count(*) || ' ' || md5(string_agg(h::text, '' order by mtime)) from pgbench_history h"
)
_TABLES = (
    "select (select string_agg(n::text, '' order by id) from notes n)"
    " || (select count(*) from notes_note)"
)
_BALANCE = "select sum(abalance) - (select sum(delta) from pgbench_history) from pgbench_accounts"
_QUERY = """
import os, sys, psycopg
with psycopg.connect(os.environ["DATABASE_URL"]) as db:
    print(*(db.execute(each).fetchone()[0] for each in sys.argv[1:]), sep="\\n")
"""


def record_commit_times(db):
    """Record commit times, which show independently of the recovery when each row existed."""
    db.run("update", "db", "--set", "track_commit_timestamp=on")


def delete_under_load(db):
    """Return the last full second before the deletion. One client commits in order of time."""

    def await_commits():
        since = db.sql("db", "select now() + '1 s'")
        later = f"select count(*) > 0 from pgbench_history where mtime > '{since}'"
        until("pgbench commits", lambda: db.sql("db", later) == "t", 120)

    db.cluster.run(*db.client_task("db", "--rm"), "pgbench", "--initialize", "--quiet")
    db.cluster.run(*db.client_task("db", "--detach", "--name", "load"), "pgbench", "-R200", "-T600")
    try:
        await_commits()
        await_commits()
        delete = "begin; delete from notes; delete from notes_note;"
        second = db.sql("db", f"{delete} select date_trunc('second', now()); commit")
        await_commits()
    finally:
        db.cluster.run("task", "cancel", "load")
    return second


def check_rotation(db):
    def accepts(url):
        return db.cluster.dev.run("exec", "db-2", "--", "psql", url, "-c", "select").status == 0

    old = db.cluster.run("exec", "django", "printenv", "DATABASE_URL").out.strip()
    assert accepts(old)
    with no_failed_request(db.cluster, "django", "/note"):  # Django connects for each request
        abandon(db, "db-2", "rotate", "db-2")
        await_success(db, "db-2")
    assert not accepts(old)


def check_undone_delete(db):
    tables = db.sql("db", _TABLES)
    assert "Zoë's" in tables
    second = delete_under_load(db)
    history = db.sql("db", f"{_HISTORY} where pg_xact_commit_timestamp(xmin) <= '{second}'")
    assert history not in ("", db.sql("db", _HISTORY))

    check_mistaken_commands(db, "db", "django")
    abandon(db, "db-2", "restore", "db", "--to", second, "--as", "db-2", "--replacement")
    await_success(db, "db-2")
    db.run("bind", "db-2", "--from", "db")
    assert db.sql("db-2", "show track_commit_timestamp") == "on"

    queries = ("python", "-c", _QUERY, _TABLES, _HISTORY, _BALANCE)
    seen = db.cluster.run("app", "run", "django", "--rm", "--", *queries).out
    assert seen.splitlines() == [tables, history, "0"]
    note = db.cluster.request("django", "/note").json["id"]
    assert db.sql("db-2", "select max(id) from notes_note") == str(note)
    assert db.sql("db", "select count(*) from notes_note") == "0"
    check_rotation(db)
