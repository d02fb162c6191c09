"""Bindings of apps that use psycopg, SQLAlchemy, redis-py and RQ, with no options."""

import json
import signal

import pytest

from diegod.models.limits import DATABASE_BINDINGS_MAX
from tests.cluster.terminal import ended
from tests.cluster.waiting import until
from tests.databases.records import kill_at, warnings
from tests.push.packages import add_pypi

pytestmark = pytest.mark.timeout(1800)

REQUIREMENTS = ("psycopg[binary]", "psycopg2-binary", "sqlalchemy", "rq")
WEB = """
import http.server, json, os


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(dict(os.environ)).encode())


http.server.HTTPServer(("", 8080), Handler).serve_forever()
"""
MIGRATE = """
import os, psycopg

with psycopg.connect(os.environ["DATABASE_URL"]) as connection:
    connection.execute("create table if not exists runs (role text)")
    connection.execute("insert into runs (role) values (session_user)")
"""
CLIENTS = """
import os, redis, rq, sqlalchemy

with sqlalchemy.create_engine(os.environ["DATABASE_URL"]).begin() as connection:
    connection.exec_driver_sql("alter table runs add column note text")
queue = rq.Queue(connection=redis.from_url(os.environ["REDIS_URL"]))
job = queue.enqueue("math.factorial", 5)
rq.Worker([queue], connection=queue.connection).work(burst=True)
print("result", job.return_value(), queue.connection.acl_whoami())
"""


def write_app(cluster, name, services):
    add_pypi(*REQUIREMENTS)
    entry = {"name": name, "memory": "128M", "services": services}
    files = {
        "web.py": WEB,
        "migrate.py": MIGRATE,
        "clients.py": CLIENTS,
        "requirements.txt": "\n".join(REQUIREMENTS),
        "Procfile": "web: python web.py\nrelease: python migrate.py\n",
        "manifest.yml": json.dumps({"applications": [entry]}),
    }
    cluster.write(name, files)


def reuse_image(cluster, name, services, **keys):
    """Write a manifest with the image of wiki, so that a push needs no build."""
    image = shown(cluster, "wiki")["release"]["image"].removeprefix("docker://")
    entry = {"name": name, "memory": "128M", "services": services, "docker": {"image": image}}
    entry |= {"command": "python web.py", **keys}
    cluster.write(name, {"manifest.yml": json.dumps({"applications": [entry]})})


def shown(cluster, app):
    return json.loads(cluster.run("app", "show", app, "-o", "json").out)


def url(cluster, app, variable="DATABASE_URL"):
    return cluster.request(app).json.get(variable)


def roles(db, name):
    query = "select rolname from pg_roles where rolcanlogin and rolname like 'app%' order by 1"
    return db.sql(name, query).split()


def test_a_binding_survives_pushes_rollbacks_and_failures(cluster, db):
    for name in ("one", "two"):
        db.run("create", name, "-m", "128")
    write_app(cluster, "wiki", ["one", "mail"])
    assert "Did you mean one?" in cluster.try_push("wiki", "--db", "onee").err
    assert "manifest.yml:1: services: mail is not a database" in cluster.push("wiki")
    first = url(cluster, "wiki")
    assert first.endswith("@one:5432/app")
    assert db.sql("one", "select role from runs") == "app_wiki"
    assert shown(cluster, "wiki")["databases"] == {"one": ["DATABASE_URL"]}
    assert "already bound" in db.run("bind", "one", "wiki").err
    assert "is bound to wiki" in db.attempt("rm", "one", "--delete-data").err

    assert "--replace" in db.attempt("bind", "two", "wiki").err
    db.sql("two", "create table runs (other int)")
    assert "release command" in db.attempt("bind", "two", "wiki", "--replace").err
    assert (url(cluster, "wiki"), roles(db, "one"), roles(db, "two")) == (first, ["app_wiki"], [])
    db.sql("two", "drop table runs")
    cluster.run("app", "stop", "wiki")
    db.run("bind", "two", "wiki", "--replace")
    cluster.run("app", "start", "wiki")
    second = url(cluster, "wiki")
    assert second.endswith("@two:5432/app")
    assert (roles(db, "one"), roles(db, "two")) == ([], ["app_wiki"])
    cluster.run("app", "rollback", "wiki")
    assert url(cluster, "wiki") == second

    reuse_image(cluster, "wiki", ["one"])
    cluster.run("lrp", "stop", "two")
    assert "one is not bound" in cluster.push("wiki")
    assert url(cluster, "wiki") == second
    db.run("bind", "one", "wiki", "--as", "OLD_URL")
    assert url(cluster, "wiki", "OLD_URL").endswith("@one:5432/app")
    exported = cluster.run("app", "manifest", "wiki", "-o", "json")
    [entry] = json.loads(exported.out)["applications"]
    assert entry["services"] == ["two", {"name": "one", "as": "OLD_URL"}]
    assert "secrets" not in exported.out + exported.err

    db.run("unbind", "two", "wiki")
    cluster.run("app", "rollback", "wiki")
    assert url(cluster, "wiki") is None
    cluster.run("lrp", "start", "two")
    assert roles(db, "two") == []
    cluster.run("app", "rm", "wiki", "--detach")
    db.run("rm", "one")
    assert "binding" not in cluster.run("secret", "ls").out


def test_apps_share_a_database_but_a_preview_does_not(cluster, db):
    db.run("create", "one", "-m", "128")
    db.run("create", "jobs", "--engine", "valkey")
    write_app(cluster, "wiki", [])
    assert "DATABASE_URL" in cluster.try_push("wiki").err
    db.run("bind", "one", "wiki")  # it completes the failed first push
    schedule = {"name": "log", "cron": "* * * * *", "command": "python migrate.py"}
    reuse_image(cluster, "postgres", [], schedules=[schedule])
    cluster.push("postgres", "--db", "one", "--db", "jobs")
    done = cluster.run("app", "run", "postgres", "--", "python", "clients.py")
    assert "result 120 app_postgres" in done.out
    privileged = "rolsuper or rolcreaterole or rolreplication or rolbypassrls"
    assert db.sql("one", f"select rolname from pg_roles where {privileged}") == "postgres"

    reuse_image(cluster, "wiki", ["one"])
    assert "are not bound" in cluster.push("wiki", "--name", "pr-1", "--expires", "1h")
    assert url(cluster, "pr-1") is None
    cluster.push("wiki", "--name", "pr-1", "--expires", "5s", "--db", "one")
    until("the expiry", lambda: "pr-1" not in cluster.run("lrp", "ls").out, 120)
    until("the schedule", lambda: "app_postgres" in db.sql("one", "table runs"), 120)

    reuse_image(cluster, "broken", ["one"], command="false")
    assert "Nothing was deployed" in cluster.try_push("broken").err
    assert roles(db, "one") == ["app_broken", "app_postgres", "app_wiki"]
    db.run("unbind", "one", "broken")
    cluster.run("app", "rm", "postgres")
    assert roles(db, "one") == ["app_wiki"]
    assert "app_postgres" not in db.run("shell", "jobs", "--", "acl", "users").out

    taken = [f"role.app_{n}=@{cluster.sources}/wiki/Procfile" for n in range(DATABASE_BINDINGS_MAX)]
    cluster.run("secret", "set", "db_jobs", *taken)
    assert f"already has {DATABASE_BINDINGS_MAX} bindings" in db.attempt("bind", "jobs", "wiki").err


class Project:
    """A static site and a Compose service."""

    def __init__(self, db):
        self.db, self.cluster, self.version = db, db.cluster, 0
        self.cluster.write("site", {"index.html": "hello"})

    def up(self):
        self.version += 1
        service = {"image": "debian:13-slim", "command": "sleep 999", "stop_grace_period": "0s"}
        service["environment"] = {"VERSION": str(self.version)}
        files = {"compose.yaml": json.dumps({"services": {"web": service}})}
        file = self.cluster.write("project", files) / "compose.yaml"
        return self.cluster.dev.run("compose", "-f", str(file), "-p", "default", "up", "-d")

    def database(self, workload):
        """Return the database to which a running instance can log in."""
        found = self.cluster.run("exec", workload, "printenv", "DATABASE_URL").out.strip()
        name = found.partition("@")[2].partition(":")[0]
        self.cluster.run("exec", name, "--", "psql", found, "-c", "select")
        return name

    def await_definition(self, name):
        def is_stored():
            return f"db_{name}_binding" in self.cluster.run("lrp", "show", "web", "-o", "json").out

        until(f"the service's definition with {name}", is_stored, 120)

    def finishing_command(self):
        until("the lease's expiry", lambda: warnings(self.db, "database_unfinished"), 60)
        (command,) = warnings(self.db, "database_unfinished")
        return command

    def check_moved(self, old, new):
        logins = "select rolname from pg_roles where rolcanlogin and rolname ~ '^(app|write)_'"
        assert [*map(self.database, ("site", "web"))] == [new, new]
        assert (self.db.sql(old, logins), warnings(self.db, "database_unfinished")) == ("", [])


@pytest.fixture
def project(db):
    """Its workloads use the database `one`, and `two` has no bindings."""
    project = Project(db)
    for name in ("one", "two"):
        db.run("create", name, "-m", "128")
    db.cluster.push("site", "--db", "one")
    db.run("bind", "one", "lrp:web")
    project.up().succeeded()
    yield project
    for name in ("one", "two"):
        db.run("unbind", name, "web")
    db.cluster.run("lrp", "rm", "web")


@pytest.mark.long
def test_no_workload_returns_after_the_client_of_a_move_is_killed(cluster, db, project):
    old, new = "one", "two"
    kill_at(db, "Creating the role write_web", "bind", new, "--from", old)
    if (done := project.up()).status:  # unless the client has still bound the service
        assert (done.status, "db bind two --from one" in done.err) == (4, True), done.shown
    db.run(*project.finishing_command())
    project.check_moved(old, new)

    for stage in ("Creating the role app_site", "Binding site", "Rolling out", "", "Its secret is"):
        old, new = new, old
        if stage:
            kill_at(db, stage, "bind", new, "--from", old)
        else:  # during the service's rollout
            with cluster.dev.terminal.start("db", "bind", new, "--from", old) as command:
                try:
                    project.await_definition(new)
                finally:
                    command.kill()
        finishing = project.finishing_command()
        project.up().succeeded()
        cluster.push("site")
        assert [*map(project.database, ("site", "web"))] == [new, new], stage
        db.run(*finishing)
        project.check_moved(old, new)


@pytest.mark.long
def test_an_interrupted_switch_survives_a_rotation_and_ends_with_its_lease(cluster, db, project):
    with cluster.dev.terminal.start("db", "bind", "two", "web", "--replace") as command:
        try:
            project.await_definition("two")
        finally:
            command.kill()
    db.run("rotate", "one", "web")
    rejected = cluster.dev.run("lrp", "rollback", "web", "--to", "1")
    assert (rejected.status, "from database one" in rejected.err) == (4, True), rejected.shown
    project.up().succeeded()
    assert project.database("web") == "two"

    with cluster.dev.terminal.start("db", "bind", "two", "--from", "one") as command:
        try:
            assert any(b"Rolling out" in line for line in command.stderr)
            command.send_signal(signal.SIGSTOP)
            assert project.finishing_command()[:4] == ["bind", "two", "--from", "one"]
            db.run("bind", "one", "--from", "two")
        finally:
            command.send_signal(signal.SIGCONT)
        assert ended(command).status
    project.check_moved("two", "one")
