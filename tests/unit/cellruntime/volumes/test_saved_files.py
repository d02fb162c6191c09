"""A stopped instance's files reach their volume after a failure at any step, or are set aside."""

import asyncio
import errno

import pytest

from diegod.cellruntime.core.keys import InstanceKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.saved_files import SavedFiles
from diegod.models.errors import DomainError, Reason
from diegod.v1.definition_pb2 import LrpDefinition, VolumeMount
from diegod.world import RandomIds
from tests.unit.cellruntime.volumes.test_manager import Records, at_once

WORK = ContainerWork(InstanceKey("site", 0, "i-1"), LrpDefinition(app="site", domain="default"))


class Cell(Records):
    """The BBS and the backend of a cell. `errors` has the next error of a step."""

    def __init__(self, directory) -> None:
        super().__init__()
        self.directory, self.errors = directory, {}
        self.mounts = [VolumeMount(volume="data", path="/media")]

    def agent(self) -> SavedFiles:
        volumes = CellVolumes(self.directory / "volumes", self, RandomIds(), at_once)
        return SavedFiles(self.directory / "saved", volumes, self.next_mounts, lambda _: ())

    async def next_mounts(self, instance_guid):
        return self.mounts

    async def use(self, *arguments, **named):
        if error := self.errors.pop("use", None):
            raise error
        return await super().use(*arguments, **named)

    async def copy_directory(self, handle, path, to) -> None:
        to.mkdir()
        (to / "rows").write_text("half")
        if error := self.errors.pop("copy", None):
            raise error
        (to / "rows").write_text("whole")

    def rows(self) -> dict[str, str]:
        return {each.parent.name: each.read_text() for each in self.directory.rglob("rows")}


@pytest.mark.parametrize(
    "errors",
    [
        {"copy": OSError(errno.ENOSPC, "No space left on device")},
        {"use": DomainError(Reason.UNAVAILABLE, "no leader")},
    ],
)
async def test_a_new_agent_continues_after_a_failure(tmp_path, errors):
    cell = Cell(tmp_path)
    first, cell.errors = cell.agent(), dict(errors)
    await first.record(WORK)
    with pytest.raises((OSError, DomainError)):
        await first.save(WORK.handle, cell, asyncio.Lock())
    assert [each.is_warning for each in first.alarms()] == [False]
    cell.mounts = []  # the update is rolled back meanwhile
    second = cell.agent()
    await second.save(WORK.handle, cell, asyncio.Lock())
    assert cell.rows() == {"data": "whole"}
    assert not [*second.alarms(), *(tmp_path / "saved").iterdir()]


async def test_the_files_are_set_aside_if_the_volume_is_on_another_cell(tmp_path):
    cell = Cell(tmp_path)
    agent, cell.errors = cell.agent(), {"use": DomainError(Reason.RESOURCE_CONFLICT, "elsewhere")}
    await agent.record(WORK)
    await agent.save(WORK.handle, cell, asyncio.Lock())
    assert cell.rows() == {"0": "whole"}
    (alarm,) = cell.agent().alarms()
    assert (alarm.is_warning, alarm.domain) == (True, "default")
    assert str(tmp_path / "saved" / WORK.handle / "0") in alarm.what
