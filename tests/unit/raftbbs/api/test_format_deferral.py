"""A request waits for a format that the cluster is about to reach."""

from dataclasses import replace

import pytest

from diegod.models.errors import Reason
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.member import Member
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.v1.task_pb2 import DesireTaskRequest
from tests.unit.raftbbs.bbs import ANN, Bbs, a_task, parts, refused


@pytest.fixture
def member_with(tmp_path):
    """Return a function that creates a member which knows only the previous format."""
    made = parts(tmp_path / "m1")

    def create(**known):
        leadership = replace(made.log.leadership(), cluster_format=CLUSTER_FORMAT - 1, **known)
        member = Member(made.birth, made.environment, made.tables, leadership, lambda: None)
        return Bbs(member, MemberHandle(member))

    yield create
    made.environment.close()


@pytest.mark.parametrize(
    ("leader_id", "readable_format", "why"),
    [("", CLUSTER_FORMAT - 1, "no leader"), ("m2", CLUSTER_FORMAT, "format is being upgraded")],
)
async def test_a_write_that_precedes_an_imminent_format_can_be_retried(
    member_with, leader_id, readable_format, why
):
    bbs = member_with(leader_id=leader_id, readable_format=readable_format)
    error = await refused(bbs.tasks.desire(DesireTaskRequest(definition=a_task()), ANN))
    assert error.reason is Reason.UNAVAILABLE
    assert why in error.message


async def test_nothing_waits_while_a_member_of_the_previous_release_remains(member_with):
    bbs = member_with(leader_id="m2", readable_format=CLUSTER_FORMAT - 1)
    assert bbs.handle.defer_until_format(CLUSTER_FORMAT) is None
