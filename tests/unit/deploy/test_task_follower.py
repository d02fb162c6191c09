"""The output of a task is complete, or the follower reports that it is not."""

import pytest

from diegod.client import Client, DomainError, Reason, logs
from diegod.client.connect import Connection
from diegod.deploy.waiting import task_follower
from diegod.sdk.connection import ProgramCaller
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import ReadLogsReply

DOWN = DomainError(Reason.UNAVAILABLE, "no answer")


class RestartingCell:
    """Each connection delivers the next of `streams`. The last one repeats."""

    def __init__(self, streams):
        self.streams = streams

    async def watch(self, request):
        yield WatchReply(rows=[{"task": Task(task_guid="t", cell_id="c", state=Task.COMPLETED)}])

    async def stream(self, name, request):
        for step in self.streams.pop(0) if self.streams[1:] else self.streams[0]:
            if step is DOWN:
                raise DOWN
            yield ReadLogsReply(chunks=[{"data": step}])


@pytest.mark.parametrize(
    ("streams", "expected"),
    [
        ([[b"1", DOWN]] * 20 + [[b"12"]], (b"12", False)),
        ([[b"1", DOWN], [DOWN]], (b"1", True)),
    ],
)
async def test_output_resumes_after_an_agent_restart_or_is_marked_incomplete(
    streams, expected, monkeypatch
):
    monkeypatch.setattr(logs, "_PAUSE_S", 0)
    monkeypatch.setattr(task_follower, "_RETRY_S", 0)
    if expected[1]:
        monkeypatch.setattr(task_follower, "_OUTPUT_SILENCE_S", 0.05)
    client = Client.over(Connection(RestartingCell([*streams]), close=None))
    caller, output = ProgramCaller(client, None), bytearray()
    follower = task_follower.TaskFollower(caller, client, "t", lambda _, data: output.extend(data))
    await follower.follow()
    assert (output, follower.is_incomplete) == expected
