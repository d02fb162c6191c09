"""Previous instances, and the log follower that `lrp`, `compose` and `app` share."""

import asyncio
from collections import Counter
from types import SimpleNamespace

import pytest

from diegod.cli.terminal.session import Session
from diegod.deploy.logs import follower
from diegod.deploy.logs.previous import previous_of
from diegod.deploy.logs.scopes import LrpScope
from diegod.deploy.logs.selection import LogSelection
from diegod.models.errors import DomainError, Reason
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.record_pb2 import ActualLrp, Change, Transition
from diegod.v1.stream_pb2 import LogChunk
from tests.unit.cli.records import an_instance, an_lrp_row


def line(state: str, guid: str, cell_id: str = "c1") -> Transition:
    return Transition(state=state, instance_guid=guid, cell_id=cell_id)


FAILED_UPDATE = [
    line("RUNNING", "old"),
    line("RUNNING EVACUATING", "old"),
    line("CLAIMED", "new"),
    line("CRASHED", "new", "c2"),
    line("UNCLAIMED", "newer", ""),
    line("RUNNING", "old"),
]


def test_the_previous_instance_after_a_failed_update_is_the_crashed_one() -> None:
    found = previous_of(FAILED_UPDATE, ActualLrp(instance_guid="old", state=ActualLrp.RUNNING))
    assert found == ActualLrp(instance_guid="new", last_cell_id="c2")


def test_a_crashed_instance_awaiting_restart_is_the_previous_instance() -> None:
    now = ActualLrp(instance_guid="new", state=ActualLrp.CRASHED)
    found = previous_of(FAILED_UPDATE[:4], now)
    assert found is not None
    assert found.instance_guid == "new"


def test_the_first_instance_has_no_previous_instance() -> None:
    assert previous_of([line("RUNNING", "i1")], ActualLrp(instance_guid="i1", state=3)) is None


class Logs:
    has_gap = False

    def __init__(self, client, guid, tail):
        self.client, self.guid, self.tail = client, guid, tail

    async def __aiter__(self):
        self.client.asked.append((self.guid, self.tail))
        if self.client.missing[self.guid] > 0:
            self.client.missing[self.guid] -= 1
            raise DomainError(Reason.RESOURCE_NOT_FOUND, "it has no log yet")
        for second in self.client.times.get(self.guid, [0]):
            yield LogChunk(data=f"{self.guid}@{second}".encode(), at={"seconds": second})


class Client:
    """A fake client for an LRP whose only instance is replaced, and which is then removed."""

    def __init__(self, missing=None, times=None):
        self.asked, self.missing, self.times = [], Counter(missing), times or {}

    async def watch(self, request):
        old, new = (an_instance(0, instance_guid=each) for each in ("old", "new"))
        rows = [Change(desired_lrp=an_lrp_row()), Change(verb=Change.CREATED, actual_lrp=old)]
        yield WatchReply(rows=rows, rows_end=True)
        yield WatchReply(changes=[Change(verb=Change.CHANGED, actual_lrp=old)])
        yield WatchReply(changes=[Change(verb=Change.CREATED, actual_lrp=new)])
        while 0 < self.missing["new"] < float("inf"):
            await asyncio.sleep(0)
        yield WatchReply(changes=[Change(verb=Change.REMOVED, desired_lrp=an_lrp_row())])

    def logs(self, row, *, follow, tail_lines, since, until):
        return Logs(self, row.instance_guid, tail_lines)


@pytest.fixture
def written(monkeypatch):
    monkeypatch.setattr(follower, "_RETRY_S", 0.0)
    return []


def a_follower(client, written, tail=None):
    writer = SimpleNamespace(write=lambda chunk: written.append(chunk.data), close=lambda: None)
    return follower.LogFollower(Session(), client, lambda name: writer, LogSelection(tail))


async def test_a_new_instance_is_followed_from_its_first_line_even_if_it_is_late(written):
    client = Client(missing={"new": 100})
    await a_follower(client, written, tail=5).follow([LrpScope("web")])
    assert client.asked == [("old", 5), *[("new", 0)] * 101]
    assert written == [b"old@0", b"new@0"]


@pytest.mark.parametrize("delivered", [0, 2])
async def test_following_continues_after_a_cell_was_missing(written, capsys, delivered):
    client, lines = (
        Client(),
        [LogChunk(data=b"%d" % n, at={"seconds": 9, "nanos": n}) for n in (1, 2, 3)],
    )
    attempts, is_over = iter([delivered, delivered, None]), asyncio.Event()

    class FailingLogs(Logs):
        async def __aiter__(self):
            for each in lines[: (count := next(attempts))]:
                yield each
            if count is not None:
                raise DomainError(Reason.CELL_MISSING, "its cell is missing")
            is_over.set()

    async def watch(request):
        row = an_instance(0, instance_guid="old")
        yield WatchReply(
            rows=[Change(desired_lrp=an_lrp_row()), Change(actual_lrp=row)], rows_end=True
        )
        await asyncio.wait_for(is_over.wait(), 5)
        yield WatchReply(changes=[Change(verb=Change.REMOVED, desired_lrp=an_lrp_row())])

    client.watch, client.logs = watch, lambda *_, **__: FailingLogs(client, "old", 0)
    await a_follower(client, written, tail=5).follow([LrpScope("web")])
    assert written == [b"1", b"2", b"3"]
    assert capsys.readouterr().err.count("its cell is missing") == 1


async def test_following_an_instance_without_a_log_stops_when_its_lrp_is_removed(written):
    client = Client(missing={"new": float("inf")})
    await a_follower(client, written).follow([LrpScope("web")])
    assert written == [b"old@0"]


async def test_logs_are_merged_by_time(written):
    client = Client(missing={"c": 1}, times={"a": [1, 4], "b": [2, 3, 5]})
    rows = [(each, ActualLrp(instance_guid=each)) for each in "abc"]
    assert await a_follower(client, written).read(rows) == 2
    assert written == [b"a@1", b"b@2", b"b@3", b"a@4", b"b@5"]
