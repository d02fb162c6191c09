"""The recovery of a single server, whose cell is missing."""

import pytest

from diegod.deploy.databases.recovery import recover_database
from diegod.internal.v1.command_pb2 import Command
from diegod.models.errors import Reason
from diegod.v1.database_pb2 import DatabaseOperation as Operation
from tests.unit.raftbbs.api.teams import ADMIN, EVERY
from tests.unit.raftbbs.bbs import C1, MEMBER, refused
from tests.unit.raftbbs.core.databases.stored_shop import VOLUME


@pytest.fixture
async def lost(leader):
    await leader.add_stopped_shop()
    cell = await leader.call(ADMIN, "CellService/Get", cell_id=C1.id)
    expiry = Command(by=f"bbs/{MEMBER}")
    expiry.expire_cell.cell_id, expiry.expire_cell.incarnation = C1.id, cell.cell.cell.incarnation
    await leader.teams.bbs.member.submit([expiry])


async def test_without_a_backup_the_client_and_the_leader_give_the_same_rejection(
    leader, user, lost
):
    questions, before = [], await leader.record()
    own = await refused(recover_database(user, user.connected, "shop", questions.append))
    error = await refused(leader.request("Recover", lost_cell_ids=[C1.id]))

    assert (own.reason, own.message) == (Reason.RESOURCE_CONFLICT, error.message)
    assert f"diegod volume recover {VOLUME} --empty" in error.message
    assert (questions, await leader.record()) == ([], before)


async def test_a_second_request_returns_the_running_recovery(leader, lost):
    await leader.call(ADMIN, "VolumeService/Recover", name=VOLUME)
    assert "not confirmed" in (await refused(leader.request("Recover"))).message
    first = await leader.request("Recover", lost_cell_ids=[C1.id])
    await leader.until(first, lambda x: "awaits a refill" in x.progress)

    second = await leader.request("Recover", EVERY)

    assert (second.id, second.state) == (first.id, Operation.RUNNING)
