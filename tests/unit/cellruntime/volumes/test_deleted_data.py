"""A cell retains deleted data until it is purged. The BBS's rules decide on a real store."""

from dataclasses import replace

import pytest

from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.markers import Marker, Markers
from diegod.models.definitions.volume_locations import UNFILLED
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.resources.deleted_data import all_deleted
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import ListVolumesReply
from diegod.world import RandomIds
from tests.unit.cellruntime.volumes.test_manager import at_once
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

MB = 1 << 20


class Cell:
    """The cell c1. Each directory of data takes 100 MB of its disk."""

    def __init__(self, path):
        self.board = ReplicaBoard.open(path / "store").with_cell("c1")
        self.directory, self.is_down = path / "volumes", False
        self.markers = Markers(self.directory, RandomIds())
        self.agent = CellVolumes(self.directory, self, RandomIds(), at_once, cell_id="c1")

    async def listing(self):
        self._require_bbs()
        state = self.board.state()
        volumes = [{"volume": each} for each in state.scan(Volume)]
        return ListVolumesReply(volumes=volumes, deleted=all_deleted(state))

    async def submit(self, command):
        self._require_bbs()
        command.by, command.cell_incarnation = "cell/c1", 1
        if (outcome := self.board.entry(command).outcomes[0]).reason:
            raise DomainError(Reason(outcome.reason), outcome.message)

    def _require_bbs(self):
        if self.is_down:
            raise DomainError(Reason.UNAVAILABLE, "the member has exited")

    def user(self, **command):
        outcome = self.board.say("user/ann", **command)
        assert not outcome.reason, outcome.message
        return outcome

    def create(self, name):
        return self.user(create_volume={"volume": {"name": name, "domain": "d"}}).volume

    def add_deleted(self, name):
        self.markers.write(name, replace(Marker.of(self.create(name), 0), begun=True))
        (self.directory / name / "data").mkdir()
        self.board.say("cell/c1", use_volume={"name": name, "work_domain": "d", "folder_id": name})
        return {"name": name, "id": self.user(remove_volume={"name": name}).revision}

    @property
    def left(self):
        return sorted(each.parent.name for each in self.directory.glob("*/data"))

    async def fill_disk(self, size_mb, wanted_mb):
        await self.agent.deleted.free_space(
            lambda: (size_mb - 100 * len(self.left)) * MB, wanted_mb * MB
        )

    def purgers(self):
        return [each.purged_by for each in all_deleted(self.board.state())]


@pytest.fixture
def cell(tmp_path):
    return Cell(tmp_path)


async def test_deleted_data_raises_no_alarm_and_is_deleted_only_after_its_purge(cell):
    deleted = cell.add_deleted("data")
    await cell.agent.clean_up(())
    assert (cell.left, [*cell.agent.alarms()]) == (["data"], [])
    cell.user(purge_deleted_data=deleted)
    await cell.agent.clean_up(["data"])
    assert cell.left == ["data"]
    cell.create("data")  # the container that has this name belongs to the new volume
    await cell.agent.clean_up(["data"])
    assert not any(cell.directory.iterdir())


async def test_a_full_disk_purges_the_oldest_data_and_no_more_than_it_needs(cell):
    for name in ("c", "b", "a"):
        cell.add_deleted(name)
    await cell.fill_disk(350, wanted_mb=200)
    assert (cell.left, cell.purgers()) == (["a"], ["cell/c1", "cell/c1", ""])


async def test_a_full_disk_never_purges_what_was_undeleted(cell):
    deleted = cell.add_deleted("data")
    stale = await cell.listing()

    async def listing():
        return stale

    cell.listing = listing
    cell.user(undelete_volume=deleted | {"domain": "d"})
    await cell.fill_disk(100, wanted_mb=50)
    assert cell.left == ["data"]


async def test_only_an_exhausted_disk_is_purged_without_the_bbs_and_reported_later(cell):
    cell.add_deleted("data")
    await cell.agent.clean_up(())
    cell.is_down = True
    await cell.fill_disk(200, wanted_mb=500)
    assert cell.left == ["data"]
    await cell.fill_disk(100, wanted_mb=500)
    assert (cell.left, cell.purgers()) == ([], [""])
    cell.is_down = False
    for _ in range(2):
        await cell.agent.clean_up(())
    assert (cell.purgers(), [*cell.directory.iterdir()]) == (["cell/c1"], [])


async def test_a_removal_leaves_no_unfinished_refill_or_move(cell):
    cell.markers.write("refill", Marker.of(cell.create("new"), 0, UNFILLED, move=5))
    cell.user(remove_volume={"name": "new"})
    cell.add_deleted("data")
    cell.markers.write("move", replace(cell.markers.read("data"), copied_from="x", move=9))
    await cell.agent.clean_up(())
    assert [each.name for each in cell.directory.iterdir()] == ["data"]
