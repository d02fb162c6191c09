"""A container that writes more than its `disk_mb` is stopped, and the reason is reported."""

import pytest

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.lifecycle import State
from diegod.cellruntime.disk.disk_watch import DiskWatch
from diegod.v1.record_pb2 import Task
from tests.unit.cellruntime.core.play import Play, T


class Disk:
    """A fake backend that reports the same disk usage for every container."""

    def __init__(self, written_mb: int) -> None:
        self.mb = written_mb

    async def written_mb(self, handle: str) -> int:
        return self.mb


@pytest.mark.parametrize(
    ("disk_mb", "written_mb", "told"),
    [(100, 101, 1), (100, 100, 0), (256, 999, 0), (0, 999, 0)],
)
async def test_an_explicit_disk_mb_is_enforced(disk_mb: int, written_mb: int, told: int) -> None:
    play, said = Play(), []
    play.task_running()
    play.container(T).disk_mb = disk_mb
    disk = Disk(written_mb)
    await DiskWatch(play.machine, lambda _: disk, said.append).check()  # type: ignore[arg-type,return-value]
    assert said == [e.DiskOverrun(T, written_mb)] * told


def test_a_task_over_its_disk_limit_is_stopped_and_fails() -> None:
    play = Play()
    play.task_running()
    play.container(T).disk_mb = 100
    out = play.instructions(e.DiskOverrun(T, 130))
    [record] = [step.record for step in out if isinstance(step, i.WriteRecord)]
    assert record.verdict is not None
    assert (record.verdict.failed, record.verdict.failure) == (True, Task.OUT_OF_DISK)
    assert (
        record.verdict.reason == "out of disk: the container wrote 130 MB, but disk_mb allows 100"
    )
    play.feed(e.Recorded(T, record.phase))
    assert play.state(T) == State.STOPPING
    assert not play.instructions(e.DiskOverrun(T, 140)), "once is enough"


def test_a_build_that_is_killed_at_the_disk_reserve_fails_with_that_reason() -> None:
    play = Play()
    play.task_running()
    out = play.instructions(e.DiskReserveReached(T, "why"))
    [record] = [step.record for step in out if isinstance(step, i.WriteRecord)]
    assert record.verdict is not None
    assert (record.verdict.failure, record.verdict.reason) == (Task.OUT_OF_DISK, "why")
    assert not play.instructions(e.DiskReserveReached(T, "why")), "once is enough"
