"""The faults of the simulation of databases, and the loss of the members' quorum."""

import shutil
from contextlib import closing

from diegod.raftbbs.backup.new_epoch import begin_epoch, sole_voter
from diegod.raftbbs.core.stored_text import RECOVERED
from diegod.raftbbs.store import identity
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.v1.record_pb2 import Change
from tests.sim.databases.cell import DatabaseCell
from tests.sim.nemesis import Nemesis, Weather
from tests.sim.ring import Ring
from tests.sim.roles import MAP_SIZE, voter

WEATHER = Weather(
    {
        **dict.fromkeys(("delay", "reset", "isolate", "crash after commit"), 1),
        **dict.fromkeys(("cut cell", "crash agent"), 1),
        **dict.fromkeys(("crash leader", "pause member", "lose machine"), 2),
    },
    pause_s=(3.0, 10.0),
)


class DatabaseNemesis(Nemesis):
    def __init__(self, ring: Ring) -> None:
        super().__init__(ring)
        self._strikes |= {
            "cut cell": self._cut_cell,
            "crash agent": lambda: self._crash(self._chance.choice(ring.cells), "agent crash"),
            "lose machine": self._lose_machine,
        }

    def _cut_cell(self) -> None:
        cell, members = self._chance.choice(self._ring.cells), self._ring.members
        self._cut_both_ways("partition, cells cut off", [cell.name], [x.name for x in members])

    def _lose_machine(self) -> None:
        """One machine at a time is lost. It returns later, and sometimes without its volumes."""
        cells = self._ring.cells
        cell = self._chance.choices(cells, [1 + 3 * x.server_count() for x in cells])[0]
        if all(each.is_up for each in cells):
            self._lose(cell, with_disk=self._chance.random() < 0.3)

    def lose_busiest_disk(self) -> None:
        self._lose(max(self._ring.cells, key=lambda each: each.server_count()), with_disk=True)

    def _lose(self, cell: DatabaseCell, *, with_disk: bool) -> None:
        self._count("machine lost", took_place=True)
        cell.lose_machine()
        if with_disk and not self._ring.faults["disk lost"]:  # three members survive only one
            self._count("disk lost", took_place=True)
            shutil.rmtree(cell.volumes_directory, ignore_errors=True)
        self._ring.revive_later(cell, self._chance.choice((3.0, 20.0, 40.0)))


def recover_quorum(ring: Ring) -> None:
    """Lose two members, and start a new epoch on the one that has applied the most entries."""
    survivor = max(ring.members, key=lambda each: ring.history.durable.get(each.name, 0))
    for member in ring.members:
        member.may_live = member is survivor
        member.kill()
    environment, old = identity.load(
        survivor.folder, member_id=survivor.name, durable=False, map_size=MAP_SIZE
    )
    with closing(environment):
        new = sole_voter(old, voter(survivor.name), "store-recovered", old.epoch + 1)
        begin_epoch(environment, new, RECOVERED, int(ring.right_time_s() * 1e9), finish_log=False)
        tables = Tables.open(environment)
        with environment.begin_read() as transaction:
            _take_rows(ring, StateView(tables, transaction))
    ring.faults["new epoch"] += 1
    ring.note("fault: new epoch")
    survivor.start()


def _take_rows(ring: Ring, state: StateView) -> None:
    """The new epoch has changed these rows without an entry of the log."""
    rows = ring.history.rows
    for guid in [*rows.tasks]:
        rows.take(Change(task=state.task(guid)))
    for cell_id in [*rows.cells]:
        rows.take(Change(cell=state.cell(cell_id)))
    for guid in [*rows.lrps]:
        rows.take(Change(desired_lrp=state.desired_lrp(guid)))
