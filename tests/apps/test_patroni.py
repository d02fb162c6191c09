"""The Patroni example fails over automatically, and loses no acknowledged write."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from time import monotonic

import pytest

from tests.apps.application import EXAMPLES, FIRST, Application
from tests.apps.recording_client import RecordingClient, recording_client
from tests.images import patroni

pytestmark = [pytest.mark.root, pytest.mark.timeout(2400)]

_SPEC = EXAMPLES / "patroni/patroni.yaml"
_SERVICE = "patroni.internal"
_PASSWORD = "a password: of the $test"
#: The connection options that the manual recommends.
_OPTIONS = (
    "target_session_attrs=read-write connect_timeout=3 "
    "tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1"
)
_ROWS_PER_CLIENT = 10_000_000


@pytest.fixture
def machine_count() -> int:
    """The first machine has only the control plane and the client, so any instance can be lost."""
    return 4


@dataclass
class Database:
    app: Application
    clients: list[RecordingClient] = field(default_factory=list)

    def sql(self, statement: str, host: str = _SERVICE) -> str:
        return self.app.client("psql", _address(host), "-Atc", statement)

    def execute(self, instance: str, *command: str) -> str:
        return self.app.site.run("exec", instance, "--", *command)

    def roles(self) -> dict[str, int]:
        """Return the index of the running instance with each role."""
        members = json.loads(self.execute("patroni/0", "patronictl", "list", "-f", "json"))
        running = (each for each in members if each["State"] == "running")
        return {each["Role"]: int(each["Member"].removeprefix("patroni-")) for each in running}

    def states(self) -> list[str]:
        return [row["state"] for row in self.app.instances("patroni").values()]

    def primary_cell(self) -> str:
        return self.app.instances("patroni")[self.roles()["Leader"]]["cell_id"]

    def await_standbys(self) -> None:
        query = "select sync_state from pg_stat_replication where state = 'streaming' order by 1"
        self.app.until("both standbys stream", lambda: self.sql(query) == "async\nsync")
        # A standby streams before its next startup check, and `exec` needs a RUNNING instance.
        self.app.until("all have started", lambda: self.states() == ["RUNNING"] * 3)
        self.app.until("a standby can be promoted", lambda: "Sync Standby" in self.roles())

    @contextmanager
    def writing(self, cell_id: str, guid: str, host: str) -> Iterator[RecordingClient]:
        pid, count = self.app.site.container_on(cell_id, guid), len(self.clients)
        address, log = f"{_address(host)} {_OPTIONS}", self.app.directory / f"writes-{count}"
        with recording_client(pid, address, count * _ROWS_PER_CLIENT, log) as client:
            self.clients.append(client)
            yield client

    def verify(self) -> None:
        """All three instances have every acknowledged row, and intact tables and indexes."""
        self.await_standbys()
        expected = {str(row.number) for each in self.clients for row in each.acknowledged()}

        def missing(host: str) -> set[str]:
            return expected - set(self.sql("select n from numbers", host).split())

        assert missing(_SERVICE) == set()
        assert [self.sql("select pg_is_in_recovery()") for _ in range(5)] == ["f"] * 5
        hosts = [f"{index}.{_SERVICE}" for index in range(3)]
        self.app.until(f"all have {len(expected)} rows", lambda: not any(map(missing, hosts)))
        for index in range(3):
            self.execute(f"patroni/{index}", "pg_amcheck", "--heapallindexed", "postgres")


def _address(host: str) -> str:
    return f"host={host} user=postgres password='{_PASSWORD}'"


def test_no_acknowledged_write_is_lost(app: Application) -> None:
    password = app.directory / "password"
    password.write_text(_PASSWORD)
    app.site.run("secret", "set", "patroni", f"password=@{password}")
    app.prepare(_SPEC, patroni.make)
    app.site.run("cell", "cordon", FIRST)
    app.site.attempt("lrp", "apply", str(_SPEC), timeout_s=600).succeeded()
    database = Database(app)
    database.await_standbys()
    assert database.sql("create extension amcheck; create table numbers (n int primary key)")

    # The return of a partitioned primary is a race, so that fault is repeated.
    partitions = [_partition_primary] * 3
    faults = (_lose_primary, *partitions, _replace_standby, _switch_over, _drain, _update)
    with database.writing(FIRST, "client", _SERVICE) as client:
        for fault in faults:
            fault(database, client)
            database.verify()


def _lose_primary(database: Database, client: RecordingClient) -> None:
    primary = database.roles()["Leader"]
    with client.measuring("the primary's machine is lost, and returns"):
        with database.app.without_machine_of("patroni", primary):
            client.await_writes()
        database.await_standbys()
    assert database.roles()["Leader"] != primary


def _partition_primary(database: Database, client: RecordingClient) -> None:
    """A second client stays connected to the old primary, which must acknowledge nothing."""
    cell_id = database.primary_cell()
    with client.measuring("the primary's machine is partitioned, and returns"):
        with (
            database.writing(cell_id, "patroni", "127.0.0.1") as isolated,
            database.app.partitioned(cell_id),
        ):
            since = monotonic()
            client.await_writes()
            assert isolated.sent_after(since) == []
        database.await_standbys()
    assert database.primary_cell() != cell_id


def _replace_standby(database: Database, client: RecordingClient) -> None:
    """The steps of "Replace a machine that is permanently lost" in the manual."""
    app, standby = database.app, database.roles()["Sync Standby"]
    members = {row["cell_id"]: index for index, row in app.instances("patroni-etcd").items()}
    with (
        client.measuring("the synchronous standby's machine is lost"),
        app.without_machine_of("patroni", standby) as cell_id,
    ):
        client.await_writes()
        app.await_missing(cell_id)
        lost = members[cell_id]
        member = (f"patroni-etcd/{(lost + 1) % 3}", "etcdctl", "member")
        url = f"http://{lost}.patroni-etcd.internal:2380"
        [line] = [each for each in database.execute(*member, "list").splitlines() if url in each]
        database.execute(*member, "remove", line.partition(",")[0])
        database.execute(*member, "add", f"e{lost}", "--peer-urls", url)
        joining = "ETCD_INITIAL_CLUSTER_STATE=existing"
        app.site.run("lrp", "update", "patroni-etcd", "--detach", "-e", joining)
        app.discard_data_on(cell_id)
    with client.measuring("the machine is replaced, and etcd is updated"):
        app.site.run("wait", "patroni-etcd", "--for", "rolled-out", "--timeout-s", "150")


def _switch_over(database: Database, client: RecordingClient) -> None:
    standby = database.roles()["Sync Standby"]
    with client.measuring("patronictl switchover"):
        database.execute("patroni/0", "patronictl", "switchover", "--force")
    assert database.roles()["Leader"] == standby


def _drain(database: Database, client: RecordingClient) -> None:
    site, cell_id = database.app.site, database.primary_cell()

    def has_moved() -> bool:
        ready = [row for row in database.app.instances("patroni").values() if row.get("routable")]
        return len(ready) == 1 and ready[0]["cell_id"] != cell_id

    with client.measuring("the primary's cell is drained"):
        drain = site.attempt("cell", "drain", cell_id, "--deadline-s", "1")
        assert drain.status == 1, drain.shown  # the deadline has stopped the instances
        database.app.until("another instance is the primary", has_moved)
    site.run("cell", "uncordon", cell_id)


def _update(database: Database, client: RecordingClient) -> None:
    def guids() -> set[str]:
        return {row["instance_guid"] for row in database.app.instances("patroni").values()}

    before = guids()
    with client.measuring("rolling update"):
        update = ("lrp", "update", "patroni", "-e", "VERSION=2")
        database.app.site.attempt(*update, timeout_s=600).succeeded()
    assert not before & guids()
