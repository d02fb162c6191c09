"""A project with a real PostgreSQL is updated, and the database retains its rows."""

import pytest

from tests.cluster.dev import dev_cluster
from tests.cluster.terminal import new_terminal
from tests.images import postgres
from tests.images.packing import run
from tests.repo import tree

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(400)]

COMPOSE = """\
name: shop
services:
  db:
    image: postgres:15
    command: [-c, cluster_name={version}]
    environment: {{POSTGRES_USER: shop, POSTGRES_PASSWORD: example}}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {{test: pg_isready -h 127.0.0.1, interval: 1s, retries: 60}}
  migrate:
    image: postgres:15
    command: [psql, "postgres://shop:example@db/shop", -c, "{migration}"]
    depends_on: {{db: {{condition: service_healthy}}}}
  app:
    image: postgres:15
    command: [sleep, "1000"]
    init: true
    environment: {{PGHOST: db, PGUSER: shop, PGPASSWORD: example, VERSION: {version}}}
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
volumes: {{data: }}
"""


@pytest.mark.ci
def test_an_update_and_a_restart_retain_the_data(tmp_path):
    terminal = new_terminal(tmp_path / "home")
    postgres.make(tmp_path / "layout", "15", tree.ROOT / ".cache/packages", tmp_path)
    run("tar", "-C", str(tmp_path / "layout"), "-cf", str(terminal.home / "postgres.tar"), ".")

    def compose(*words):
        return terminal.run("compose", *words, timeout_s=180).succeeded().out.strip()

    def up(version, migration):
        file = COMPOSE.format(version=version, migration=migration)
        (terminal.home / "compose.yaml").write_text(file)
        compose("up", "-d", "--wait")

    def sql(statement):
        return compose("exec", "-T", "app", "psql", "-qAtc", statement)

    with dev_cluster(terminal, "runc") as dev:
        dev.run("image", "import", "postgres.tar", "--name", "postgres:15").succeeded()
        up("one", "create table orders (item text)")
        sql("insert into orders values ('tea')")

        up("two", "alter table orders add if not exists paid bool default true")
        assert sql("show cluster_name") == "two"
        assert compose("exec", "-T", "app", "sh", "-c", "echo $VERSION") == "two"
        assert sql("select * from orders") == "tea|t"

        compose("down")
        compose("up", "-d", "--wait")
        assert sql("select * from orders") == "tea|t"
