"""A replicated volume on the machine's two cells, with both SQL databases in it.

A power cut affects both pools. A cell that stays stopped after the boot is a lost machine.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any, TypeVar

from tests.images.sql_shells import COMMAND, POSTGRES_PORT, SQLITE_PORT
from tests.vm.site import CELL_UNITS, DATA_DIRECTORIES, PATIENCE_S, SQL_ROOTFS, Site
from tests.vm.sql_clients import SqlClient, clients_of

#: The name of the volume and of its LRP.
NAME = "sql"
_UNFLUSHED_FILE = "/root/unflushed"
_POLL_S = 6.0

T = TypeVar("T")


def poll(what: str, check: Callable[[], T]) -> T:
    """Return the first true result. Frequent requests would use most of the machine's CPU time."""
    deadline = time.monotonic() + PATIENCE_S
    while not (result := check()):
        assert time.monotonic() < deadline, f"not within {PATIENCE_S:g} s: {what}"
        time.sleep(_POLL_S)
    return result


@dataclass
class ReplicatedVolume:
    vm: Site
    #: The BBS lists an instance as running until it detects the fault.
    dead_instances: set[str] = field(default_factory=set)

    def create(self) -> None:
        self.start_cell("two")
        poll("two cells", lambda: len(self._records("cell", "ls")) == 2)
        # A boot sets the machine's slow clock to the host's time, which looks like a long outage.
        options = ("--replicas", "2", "--size", "128", "--max-loss", "1h")
        self.vm.run("volume", "create", NAME, *options).succeeded()
        self._run_databases(NAME, SQL_ROOTFS, "--mount", f"source={NAME},target=/data")

    def remove(self) -> None:
        self.vm.run("lrp", "rm", "-y", NAME).succeeded()
        self.vm.run("volume", "rm", "-y", NAME).succeeded()
        self.vm.run("df", "--prune", "set-aside-volumes", "-y").succeeded()
        poll("no loop device", lambda: not self.shell("losetup --all"))
        self.shell(f"systemctl disable --now {CELL_UNITS['two']}")

    def shell(self, line: str) -> str:
        return self.vm.machine.run(line, timeout_s=PATIENCE_S).succeeded().out.strip()

    def record(self) -> dict[str, Any]:
        [status] = poll("the volume", lambda: self._records("volume", "show", NAME))
        return status["volume"]

    def directory(self) -> dict[str, Any]:
        return self.record()["folders"][0]

    def pool(self, cell_id: str) -> str:
        return f"{DATA_DIRECTORIES[cell_id]}/volumes/.pool"

    def copy_on(self, cell_id: str) -> str:
        return f"{self.pool(cell_id)}/{cell_id}/{self.directory()['folder_id']}"

    def await_replica(self) -> tuple[str, str]:
        """Return the cells of the primary and of a current replica."""

        def cells() -> list[tuple[str, str]]:
            return [
                (directory["cell_id"], replica["cell_id"])
                for directory in self.record()["folders"]
                for replica in (directory["replication"] or {}).get("replicas", ())
                if replica["state"] == "CURRENT"
            ]

        return poll("a current replica", cells)[0]

    def await_transfer(self, replica: str) -> float:
        """Return the machine's time at the call, once the replica has deleted older snapshots."""
        now_ms = int(self.shell("date +%s%3N"))
        oldest = f"ls {self.copy_on(replica)}/snapshots | cut -d- -f2 | sort -n | head -n 1"
        self.shell(f'until [ "$({oldest})" -gt {now_ms} ]; do sleep 0.5; done')
        return now_ms / 1000

    def clients(self, guid: str = NAME) -> list[SqlClient]:
        return clients_of(self.vm, self._instance(guid)["net_info"]["ports"])

    @contextmanager
    def writing_until_fault(self) -> Iterator[list[SqlClient]]:
        """Write to the databases during the block, which must kill the instance."""
        instance, clients = self._instance(NAME), self.clients()
        with ExitStack() as writers:
            for client in clients:
                writers.enter_context(client.writing())
            for client in clients:
                client.await_rows()
            yield clients
        self.dead_instances.add(instance["instance_guid"])

    def start_cell(self, cell_id: str) -> None:
        self.shell(f"systemctl enable --now {CELL_UNITS[cell_id]} && sync -f /")

    def disable_at_boot(self, cell_id: str) -> None:
        self.shell(f"systemctl disable --no-reload {CELL_UNITS[cell_id]} && sync -f /")

    def cut_power_and_boot(self, clients: list[SqlClient]) -> None:
        self.shell(f"rm -f {_UNFLUSHED_FILE}; echo cached >>{_UNFLUSHED_FILE}")
        for client in clients:
            client.await_rows(3)
        self.vm.machine.cut_power()
        self.vm.machine.switch_on()
        assert not self.vm.machine.run(f"cat {_UNFLUSHED_FILE}").out, "the page cache must be lost"

    def rows_set_aside(self) -> list[int]:
        """Start the databases on a copy of the data that was set aside. Then discard that data."""
        [aside] = poll("data is set aside", lambda: self.record()["set_aside"])
        guid = f"aside-{aside['generation']}"
        root = f"/srv/{guid}"
        self.shell(f"cp -al {SQL_ROOTFS} {root} && rm -r {root}/data")
        self.shell(f"cp -a {aside['path']} {root}/data")
        self._run_databases(guid, root)
        rows = [client.verified_rows() for client in self.clients(guid)]
        self.vm.run("lrp", "rm", "-y", guid).succeeded()
        self.vm.run("volume", "discard", "-y", NAME, aside["id"]).succeeded()
        poll("the data is discarded", lambda: not self.record()["set_aside"])
        return rows

    def _run_databases(self, guid: str, root: str, *options: str) -> None:
        options += ("--port", str(POSTGRES_PORT), "--port", str(SQLITE_PORT), "--detach")
        options += ("--rootfs", f"dir:{root}", "-m", "128", "--check", f"tcp:{SQLITE_PORT}")
        self.vm.run("lrp", "run", guid, *options, "--", COMMAND).succeeded()

    def _instance(self, guid: str) -> dict[str, Any]:
        def running() -> list[dict[str, Any]]:
            rows = (row for row in self._records("lrp", "ps", guid) if row["state"] == "RUNNING")
            return [row for row in rows if row["instance_guid"] not in self.dead_instances]

        return poll(f"{guid} is running", running)[0]

    def _records(self, *command: str) -> list[dict[str, Any]]:
        """Return a command's records, or none while the BBS is starting."""
        done = self.vm.run(*command, "-o", "json")
        return done.records if done.status == 0 else []
