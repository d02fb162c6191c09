"""The leader's stream to the poller can break before or after the result has arrived."""

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.controllers import commands
from diegod.raftbbs.controllers.git import polling
from diegod.v1.container_pb2 import ExecReply
from diegod.v1.git_pb2 import GitPoll, GitPolls
from diegod.v1.record_pb2 import Cell
from diegod.world import RandomIds


@pytest.mark.parametrize("has_exited", [True, False])
async def test_a_broken_stream_fails_a_poll_only_before_its_exit(shop, monkeypatch, has_exited):
    class BreakingDialer:
        async def duplex(self, *_):
            result = GitPolls(polls=[GitPoll(branch="main", heads={"main": "1" * 40})])
            yield ExecReply(number=1, output=result.SerializeToString())
            if has_exited:
                yield ExecReply(number=2, end={})
            raise DomainError(Reason.UNKNOWN_OUTCOME, "lost the connection")

    polls = polling.GitPolling(shop.connections, BreakingDialer(), shop.clock, RandomIds())
    monkeypatch.setattr(polls, "_instance", lambda _: "poller")
    monkeypatch.setattr(commands, "locate_container", lambda *_: Cell())
    await polls.poll([shop.connection])
    status = polls.status(shop.connection)
    assert (status.is_readable, bool(status.error)) == (has_exited, not has_exited)
