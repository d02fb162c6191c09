"""The requests of `diegod cell cordon|uncordon|drain|rm`, and the progress of a drain."""

import pytest

from diegod.cli.terminal.errors import DONE, FAILED
from diegod.deploy.waiting.drain_progress import Drain, Look, blocker
from diegod.models.errors import DomainError, Reason
from diegod.v1 import record_pb2
from diegod.v1.cell_pb2 import (
    CellStatus,
    ControlCellReply,
    ControlCellRequest,
    GetCellReply,
    ListCellsReply,
)
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from diegod.v1.lrp_pb2 import ListInstancesReply, ListInstancesRequest
from diegod.v1.record_pb2 import ActualLrp, Cell, Task
from diegod.v1.task_pb2 import ListTasksReply
from diegod.v1.volume_pb2 import ListVolumesReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import NOW, a_cell, ago, an_instance
from tests.unit.client.fake_cluster import FakeCluster

DRAINED = {"cordoned": True, "drain": record_pb2.Drain(began_at=ago(10), deadline_at=ago(-60))}


def evacuating(index: int = 0) -> ActualLrp:
    return an_instance(index, presence=ActualLrp.EVACUATING)


def elsewhere(**changes: object) -> ActualLrp:
    return an_instance(0, instance_guid="new", **{"cell_id": "", **changes})


@pytest.fixture
def cells(cluster: FakeCluster) -> FakeCluster:
    """A cluster with a cell that runs a task and an instance, which has a replacement."""
    status = a_cell(**DRAINED)
    cluster.calls = {
        "CellService/Get": GetCellReply(cell=status),
        "CellService/Control": ControlCellReply(cell=status.cell),
        "ImportedImageService/List": ListImportedImagesReply(),
    }
    running = Task(task_guid="t", state=Task.RUNNING, started_at=ago(5))
    on_it, left = [[evacuating()], []], [[running, Task(state=Task.COMPLETED)], []]
    cluster.streams = {
        "TaskService/List": lambda request: [ListTasksReply(tasks=left.pop(0))],
        "LrpService/ListInstances": lambda request: _instances(request, on_it),
    }
    return cluster


def _instances(
    request: ListInstancesRequest, on_it: list[list[ActualLrp]]
) -> list[ListInstancesReply]:
    if request.cell_id:
        return [ListInstancesReply(actual_lrps=on_it.pop(0))]
    replacement = elsewhere(state=ActualLrp.CLAIMED, cell_id="cell-2")
    return [ListInstancesReply(actual_lrps=[evacuating(), replacement])]


@pytest.mark.parametrize(
    ("word", "verb", "said"),
    [
        ("cordon", ControlCellRequest.CORDON, "cell-1 is cordoned: it accepts no new workloads\n"),
        ("uncordon", ControlCellRequest.UNCORDON, "cell-1 accepts new workloads again\n"),
    ],
)
def test_cordon_and_uncordon_send_their_request_and_report_the_result(
    word: str,
    verb: ControlCellRequest.Verb.ValueType,
    said: str,
    cells: FakeCluster,
    run: Run,
) -> None:
    result = run("cell", word, "cell-1")
    assert (result.status, result.out, result.err) == (0, b"", said)
    (request,) = cells.asked("CellService/Control")
    assert (request.cell_id, request.verb, bool(request.request_id)) == ("cell-1", verb, True)
    cells.calls["CellService/Control"] = ControlCellReply(cell=a_cell().cell, unchanged=True)
    unchanged = {"cordon": "is already cordoned", "uncordon": "was not cordoned"}[word]
    assert unchanged in run("cell", word, "cell-1").err


def test_drain_reports_blockers_and_exits_when_the_cell_is_empty(
    cells: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("diegod.deploy.waiting.drain.LOOK_EVERY_S", 0.0)
    result = run("cell", "drain", "cell-1", "--deadline", "70s")
    assert result.status == 0
    assert result.err.splitlines() == [
        "cell-1 is draining, with a deadline of 70 s",
        "  web/0  its replacement is starting on cell-2",
        "  task t  running, with no time limit",
        "  web/0  has left the cell",
        "  task t  has left the cell",
        "cell-1 is empty. To return it to service: diegod cell uncordon cell-1",
    ]
    (request,) = cells.asked("CellService/Control")
    assert (request.verb, request.deadline_ms) == (ControlCellRequest.DRAIN, 70_000)


@pytest.mark.parametrize(
    ("instances", "said"),
    [(1, "draining until 2026-11-22T12:01:00Z at the latest"), (0, "drained")],
)
def test_ls_shows_whether_a_drain_has_finished(
    instances: int, said: str, cluster: FakeCluster, run: Run
) -> None:
    status = a_cell(**DRAINED)
    status.tasks, status.instances = 0, instances
    cluster.streams = {"CellService/List": [ListCellsReply(cells=[status])]}
    [_, line] = run("cell", "ls").out.decode().splitlines()
    assert line.endswith(f" {said}")


def test_drain_with_detach_does_not_wait(cells: FakeCluster, run: Run) -> None:
    result = run("cell", "drain", "cell-1", "--detach")
    assert (result.status, cells.asked("LrpService/ListInstances")) == (0, [])


def test_rm_removes_only_a_missing_cell(cells: FakeCluster, run: Run) -> None:
    result = run("cell", "rm", "-y", "cell-1")
    assert (result.status, cells.asked("CellService/Control")) == (4, [])
    assert "cell-1 is still present, and only a missing cell can be removed" in result.err
    cells.calls["CellService/Get"] = GetCellReply(cell=a_cell(state=Cell.MISSING))
    cells.calls["VolumeService/List"] = ListVolumesReply()
    result = run("cell", "rm", "-y", "cell-1")
    assert (result.status, result.err) == (0, "cell-1 removed\n")
    assert cells.asked("CellService/Control")[0].verb == ControlCellRequest.REMOVE


def test_rm_prompts_for_confirmation_on_a_terminal(
    cells: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("typer.confirm", lambda question, err: asked.append(question))
    cells.calls["CellService/Get"] = GetCellReply(cell=a_cell(state=Cell.MISSING))
    volume = {"name": "data", "folders": [{"cell_id": "cell-2"}, {"index": 1, "cell_id": "cell-1"}]}
    status = {"volume": volume, "lrps": ["db"], "absent_cells": ["cell-1"]}
    cells.calls["VolumeService/List"] = ListVolumesReply(volumes=[status])
    result = run("cell", "rm", "cell-1")
    assert result.status == 1
    assert result.err.startswith("warning: volume data/1 is on cell-1 (used by db; no off-site")
    assert "diegod volume recover data --index 1" in result.err
    assert asked == ["Remove cell-1 (1 tasks will fail and 3 instances will be replaced)?"]
    assert cells.asked("CellService/Control") == []


def test_draining_an_unknown_cell_exits_with_3(cells: FakeCluster, run: Run) -> None:
    cells.calls["CellService/Get"] = DomainError(Reason.RESOURCE_NOT_FOUND, "none")
    cells.streams["CellService/List"] = []
    assert run("cell", "drain", "cell-9").status == 3


@pytest.mark.parametrize(
    ("row", "other", "said"),
    [
        (an_instance(0, stopping=True), None, "stopping"),
        (an_instance(0), None, "queued to be moved"),
        (evacuating(), None, "waiting for its replacement to be created"),
        (
            evacuating(),
            elsewhere(state=ActualLrp.UNCLAIMED, placement_error="1 cell: short of memory"),
            "its replacement cannot be placed: 1 cell: short of memory",
        ),
        (
            evacuating(),
            elsewhere(state=ActualLrp.UNCLAIMED, placed_cell_id="cell-2"),
            "its replacement is starting on cell-2",
        ),
        (
            evacuating(),
            elsewhere(state=ActualLrp.CRASHED, crash_reason="exit 1"),
            "its replacement has crashed: exit 1",
        ),
        (evacuating(), elsewhere(cell_id="cell-2"), "its replacement is running on cell-2"),
        (evacuating(1), elsewhere(cell_id="cell-2"), "waiting for its replacement to be created"),
    ],
)
def test_drain_explains_why_an_instance_is_still_on_the_cell(
    row: ActualLrp, other: ActualLrp | None, said: str
) -> None:
    assert blocker(row, [other] if other else []) == said


def look(status: CellStatus, *instances: ActualLrp) -> Look:
    return Look(status, instances, (), ())


def test_a_progress_line_is_printed_only_when_it_changes() -> None:
    drain, status = Drain(), a_cell(**DRAINED)
    assert drain.observe(look(status, an_instance(0)), NOW) == ["  web/0  queued to be moved"]
    assert drain.observe(look(status, an_instance(0)), NOW) == []
    assert drain.observe(look(status, an_instance(0, stopping=True)), NOW) == ["  web/0  stopping"]


@pytest.mark.parametrize(
    ("changes", "now", "said"),
    [
        (DRAINED, NOW + 60, "cell-1 was not empty at the drain deadline; stopped: web/0"),
        ({"cordoned": True}, NOW, "the drain of cell-1 was cancelled; remaining: web/0"),
        (DRAINED | {"state": Cell.MISSING}, NOW, "diegod cell rm cell-1"),
    ],
)
def test_a_drain_that_does_not_empty_the_cell_fails(
    changes: dict[str, object], now: float, said: str
) -> None:
    verdict = Drain().verdict(look(a_cell(**changes), an_instance(0)), now)
    assert verdict is not None
    assert verdict.failure == Reason.FAILED
    assert said in verdict.message


def test_an_instance_stopped_at_the_deadline_fails_the_drain() -> None:
    drain, status = Drain(), a_cell(**DRAINED)
    drain.observe(look(status, an_instance(0)), NOW + 59.9)
    drain.observe(look(status), NOW + 60.1)
    verdict = drain.verdict(look(status), NOW + 60.1)
    assert verdict is not None
    assert (verdict.failure, verdict.message) == (
        Reason.FAILED,
        "cell-1 was not empty at the drain deadline; stopped: web/0",
    )


def test_the_next_poll_is_no_later_than_the_deadline() -> None:
    status = a_cell(**DRAINED)
    assert Drain().next_look_s(look(status), NOW, 1.0) == 1.0
    assert Drain().next_look_s(look(status), NOW + 59.75, 1.0) == 0.25
    assert Drain().next_look_s(look(a_cell()), NOW, 1.0) == 1.0


def test_a_drain_of_an_empty_cell_succeeds_even_after_the_deadline() -> None:
    assert Drain().verdict(look(a_cell(**DRAINED), an_instance(0)), NOW + 59) is None
    verdict = Drain().verdict(look(a_cell(**DRAINED)), NOW + 3600)
    assert verdict is not None
    assert verdict.failure is None


def imported(*holders: str, others: tuple[str, ...] = ("cell-2",)) -> ListImportedImagesReply:
    reply = ListImportedImagesReply()
    reply.images.add(digest="sha256:1", names=["docker.io/library/app:1"], cell_ids=holders)
    for cell_id in ("cell-1", *others):
        reply.cells.add(cell_id=cell_id, leaving=cell_id == "cell-1")
    return reply


@pytest.fixture
def idle(cells: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    monkeypatch.setattr("diegod.deploy.waiting.drain.LOOK_EVERY_S", 0.0)
    cells.streams = {"TaskService/List": [], "LrpService/ListInstances": []}
    return cells


def test_drain_waits_until_another_cell_has_each_imported_image(
    idle: FakeCluster, run: Run
) -> None:
    replies = [imported("cell-1"), imported("cell-1", "missing"), imported("cell-1", "cell-2")]
    idle.calls["ImportedImageService/List"] = lambda request: replies.pop(0)
    result = run("cell", "drain", "cell-1")
    assert (result.status, replies) == (0, [])
    assert "image docker.io/library/app:1  waiting for a copy on another cell" in result.err


def test_drain_fails_if_an_imported_image_is_not_copied_in_time(
    idle: FakeCluster, run: Run
) -> None:
    over = a_cell(cordoned=True, drain=record_pb2.Drain(deadline_at=ago(1)))
    idle.calls["CellService/Get"] = GetCellReply(cell=over)
    idle.calls["ImportedImageService/List"] = imported("cell-1")
    result = run("cell", "drain", "cell-1")
    assert result.status == FAILED
    assert "stores the only copy of image docker.io/library/app:1" in result.err


def test_drain_only_warns_if_no_cell_could_copy_the_image(idle: FakeCluster, run: Run) -> None:
    idle.calls["ImportedImageService/List"] = imported("cell-1", others=())
    result = run("cell", "drain", "cell-1")
    assert result.status == DONE
    assert "stores the only copy of image docker.io/library/app:1" in result.err
