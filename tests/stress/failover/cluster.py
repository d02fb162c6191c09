"""Three machines with both databases under load, and a fourth machine for the operator's CLI."""

import json
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from google.protobuf.json_format import Parse

from diegod.v1.record_pb2 import Volume, VolumeReplica
from diegod.v1.volume_pb2 import VolumeStatus
from tests.cluster.waiting import until
from tests.packages.machines.host import SystemdHost
from tests.packages.machines.installed import layers_under_test, package_under_test
from tests.packages.machines.site import SystemdSite, new_site
from tests.stress.failover.clients import Clients
from tests.stress.failover.connections import SqlError
from tests.stress.failover.databases import DATABASES, POSTGRES, Database, DatabaseImages

MACHINES = ("m1", "m2", "m3")
WAIT_S = 180

_SIZES_MB = {"postgres": 400, "sqlite": 100}


class DatabaseCluster:
    def __init__(self, site: SystemdSite, databases=DATABASES, disk_mb: int = 5000) -> None:
        """Create the cluster, unless the site has one."""
        self.site = site
        first = site.hosts.get("m1") or site.cluster(len(MACHINES), data_mb=disk_mb)[0]
        self.operator = site.boot("operator", 9)
        shutil.copytree(first.path("/root"), self.operator.path("/root"), dirs_exist_ok=True)
        self.images = DatabaseImages(site.shared)
        self.clients = {each: Clients(site, each) for each in databases}

    def start_databases(self, first: str = "m1") -> None:
        second, third = (each for each in MACHINES if each != first)
        self.operator.run(f"diegod cell cordon {second}; diegod cell cordon {third}")
        for database in self.clients:
            name = database.name
            self.images.install(database, self.operator)
            self.operator.run(f"diegod volume create {name} --size {_SIZES_MB[name]} --replicas 2")
            database.start(self.operator, name, database.port)
            until(f"{name} accepts connections", partial(self._is_up, database, first), WAIT_S)
            self.query(database, first, database.schema)
        if POSTGRES in self.clients:
            for setting in ("min_wal_size = '32MB'", "max_wal_size = '64MB'"):
                self.query(POSTGRES, first, f"alter system set {setting}")
            self.query(POSTGRES, first, "select pg_reload_conf()")
        self.operator.run(f"diegod cell uncordon {second}")
        self.wait_for_replicas()
        self.operator.run(f"diegod cell uncordon {third}")

    def _is_up(self, database: Database, machine: str) -> bool:
        try:
            return bool(self.query(database, machine, "select 1"))
        except (OSError, SqlError):
            return False

    def query(self, database: Database, machine: str, sql: str) -> list[str]:
        with database.connect(self.site.hosts[machine]) as connection:
            return connection.query(sql)

    def volumes(
        self, what: str = "the BBS responds", holds: Callable[[Volume], bool] = lambda _: True
    ) -> dict[str, Volume]:
        """Return the volumes as soon as the condition holds for all of them."""

        def read() -> dict[str, Volume]:
            done = self.operator.run("diegod volume ls -o json", check=False)
            listed = (
                Parse(line, VolumeStatus(), ignore_unknown_fields=True)
                for line in done.stdout.splitlines()
            )
            found = {each.volume.name: each.volume for each in listed if each.volume.replicas > 1}
            return found if all(map(holds, found.values())) else {}

        return until(what, read, WAIT_S)

    def wait_for_replicas(self, not_on: str = "") -> dict[str, Volume]:
        def is_protected(volume: Volume) -> bool:
            [folder] = volume.folders
            state = folder.replication
            working = [
                each.state == VolumeReplica.CURRENT and not each.problem and each.cell_id != not_on
                for each in state.replicas
            ]
            return working == [True] and not (folder.moving_to or state.HasField("failover"))

        return self.volumes("each volume has exactly one replica, which is current", is_protected)

    def wait_for_writes(self, not_on: str = "") -> None:
        now = time.time()

        def has_written(clients: Clients) -> bool:
            return any(w.sent_at > now and w.machine != not_on for w in clients.writes[-5:])

        for database, clients in self.clients.items():
            until(f"{database.name} accepts a write", partial(has_written, clients), WAIT_S)

    def wait_for_machines(self) -> None:
        def are_present() -> bool:
            return "3 PRESENT" in self.operator.run("diegod status", check=False).stdout

        until("all cells are present", are_present, WAIT_S)

    def boot(self, host: SystemdHost) -> None:
        if not self.site.hosts[host.name].is_on:
            self.site.boot(host.name, host.number)

    def save_logs(self, directory: Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        for host in (self.site.hosts[name] for name in MACHINES):
            if host.is_on:
                journal = host.run("journalctl -o short-precise -n 20000", check=False).stdout
                (directory / f"{host.name}.log").write_text(journal)
        commands = "status", "volume ls -o yaml", "lrp show postgres", "lrp show sqlite"
        script = "".join(f"diegod {each} 2>&1 || true;" for each in commands)
        (directory / "cluster.log").write_text(self.operator.run(script).stdout)
        for database, clients in self.clients.items():
            lines = (json.dumps(each._asdict()) + "\n" for each in clients.writes.copy())
            (directory / f"{database.name}.jsonl").write_text("".join(lines))


@contextmanager
def installed_site() -> Iterator[SystemdSite]:
    """An empty site for a program outside pytest. See tests/packages/conftest.py for variables."""
    with tempfile.TemporaryDirectory(prefix="diegod-failover.") as name:
        layers = layers_under_test(package_under_test(), Path(name))
        with new_site(Path(name, "site"), layers) as site:
            yield site


@contextmanager
def database_cluster(logs: Path) -> Iterator[DatabaseCluster]:
    with installed_site() as site, ExitStack() as cleanup:
        cluster = DatabaseCluster(site)
        cleanup.callback(cluster.save_logs, logs / "end")
        cluster.start_databases()
        for clients in cluster.clients.values():
            cleanup.enter_context(clients.running(MACHINES))
        cluster.wait_for_writes()
        yield cluster


def load_average() -> float:
    return os.getloadavg()[0]
