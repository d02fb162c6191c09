"""A cell retains the alarms of a database's server while it crashes, but not after a stop."""

from types import SimpleNamespace

import pytest

from diegod.cellruntime.core.container import Container
from diegod.cellruntime.core.events import Ended
from diegod.cellruntime.core.keys import InstanceKey
from diegod.cellruntime.core.lifecycle import State
from diegod.cellruntime.volumes.database_watch import DatabaseWatch
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import Exit
from diegod.engines.postgres import POSTGRES
from diegod.models.databases.servers import VERSION_TAG
from diegod.models.errors import DomainError, Reason
from diegod.specs.databases.definitions import server_definition
from diegod.v1.database_pb2 import DatabaseReport
from diegod.v1.record_pb2 import ActualLrp

KILLED = ["database_memory_kill"]


class Cell:
    def __init__(self):
        async def list_volumes():
            return []

        self.now, self.containers = 1000.0, {}
        self.users = DirectoryUsers(self, None, None, None)
        clock = SimpleNamespace(monotonic=lambda: self.now, wall=lambda: self.now)
        records = SimpleNamespace(list=list_volumes)
        self.watch = DatabaseWatch(self.users, None, records, clock, self.submit)
        self.submitted, self.is_accepted = [], False

    async def submit(self, command):
        self.submitted.append(command.report_withdrawal)
        if not self.is_accepted:
            raise DomainError(Reason.RESOURCE_NOT_FOUND, "no failover")

    def start(self, handle, memory_mb=256):
        definition = server_definition("shop", "db", POSTGRES, "docker://image", memory_mb)
        definition.metric_tags[VERSION_TAG] = "17"
        row = ActualLrp(domain="shop", state=ActualLrp.RUNNING)
        key = InstanceKey("db", 0, handle)
        self.containers[handle] = Container(handle, key, State.RUNNING, row, definition=definition)

    def kill(self, handle):
        self.users.on_exit(Ended(handle, Exit(137, oom_killed=True)))
        del self.containers[handle]

    async def alarms(self, after_s=0):
        self.now += after_s
        await self.watch.list_statuses(None, None)
        return [each.kind for each in self.watch.alarms()]


@pytest.fixture
def cell():
    cell = Cell()
    cell.start("first")
    return cell


async def test_a_kill_is_reported_until_the_memory_changes(cell):
    cell.kill("first")  # before any pass
    assert await cell.alarms(60) == KILLED
    cell.start("second")
    assert await cell.alarms() == KILLED
    del cell.containers["second"]
    cell.start("third", memory_mb=512)
    assert await cell.alarms() == []


async def test_a_crashed_server_is_forgotten_unless_it_restarts(cell):
    await cell.alarms()
    cell.now += 3600
    cell.kill("first")
    assert await cell.alarms() == KILLED
    assert await cell.alarms(120) == []


async def test_a_stopped_server_has_no_alarms(cell):
    await cell.alarms()
    cell.containers["first"].row.stopping = True
    cell.kill("first")
    assert await cell.alarms() == []


@pytest.mark.parametrize(("accepted_at", "attempts"), [(2, 3), (99, 30)])
async def test_a_withdrawal_is_submitted_until_the_bbs_accepts_it(cell, accepted_at, attempts):
    await cell.alarms()
    [watched] = cell.watch._by_instance.values()
    fields = {"checked_at": {"seconds": int(cell.now)}, "replication": {"withdrawal": "SLOW_LINK"}}
    watched.report = DatabaseReport(**fields)
    for number in range(40):
        cell.is_accepted = number >= accepted_at
        await cell.alarms()
    assert [(each.domain, each.name) for each in cell.submitted] == [("shop", "db")] * attempts


async def test_a_server_whose_disk_was_full_gets_the_time_to_report_again(cell):
    await cell.alarms()
    [watched] = cell.watch._by_instance.values()
    watched.report = DatabaseReport(disk_total_bytes=1 << 40)
    assert await cell.alarms(3600) == ["database_disk"]
    watched.report.disk_free_bytes = 1 << 39
    assert await cell.alarms(60) == []
    assert await cell.alarms(180) == ["database_report"]
