"""The `diegod task …` commands other than `run`: files, waiting, cancelling and output."""

import re

import pytest

from diegod.cli.task.submit import rerun_guid
from diegod.models.errors import DomainError, Reason
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.record_pb2 import Callback, Change, Task
from diegod.v1.stream_pb2 import LogChunk, ReadLogsReply
from diegod.v1.task_pb2 import (
    CancelTaskReply,
    DeleteTaskReply,
    DesireTaskReply,
    GetTaskReply,
    ListTasksReply,
)
from tests.unit.cli.conftest import Run
from tests.unit.cli.no_grants import answer_grant_check
from tests.unit.cli.records import a_task, shown
from tests.unit.client.fake_cluster import FakeCluster


@pytest.fixture
def storing(cluster: FakeCluster) -> FakeCluster:
    cluster.calls = {
        "TaskService/Desire": lambda request: DesireTaskReply(
            task=Task(task_guid=request.definition.task_guid, state=Task.PENDING)
        ),
        "TaskService/Get": GetTaskReply(task=a_task()),
        "TaskService/Cancel": CancelTaskReply(task=a_task()),
        "TaskService/Delete": DeleteTaskReply(),
    }
    answer_grant_check(cluster)
    return cluster


def an_end(guid: str, failed: bool) -> WatchReply:
    task = a_task(guid, failed=failed, exit_status=int(failed))
    return WatchReply(rows=[Change(task=task)], rows_end=True)


@pytest.mark.parametrize(("failed", "status"), [(False, 0), (True, 1)])
def test_wait_reports_the_exit_status_of_the_task(
    failed: bool, status: int, storing: FakeCluster, run: Run
) -> None:
    storing.watched = [an_end("nightly-report", failed)]
    result = run("task", "wait", "nightly-report")
    assert result.status == status
    assert f"exit status {status}" in result.text


def test_cancel_by_domain_cancels_only_unfinished_tasks(storing: FakeCluster, run: Run) -> None:
    going_on = [
        Task(task_guid="going", state=Task.RUNNING),
        Task(task_guid="told", state=Task.RESOLVING),
        Task(task_guid="over", state=Task.PENDING),
    ]
    storing.streams = {"TaskService/List": [ListTasksReply(tasks=[a_task(), *going_on])]}
    ended = {"going": Task.CANCELLED, "over": Task.NONE}
    storing.calls["TaskService/Cancel"] = lambda r: CancelTaskReply(
        task=Task(task_guid=r.task_guid, state=Task.COMPLETED, failure=ended[r.task_guid])
    )
    result = run("task", "cancel", "-d", "shop")
    assert result.status == 0
    assert result.err == "1 task in domain shop cancelled; 1 had already finished\n"
    assert storing.asked("TaskService/List")[0].domain == "shop"
    assert [request.task_guid for request in storing.asked("TaskService/Cancel")] == [
        "going",
        "over",
    ]


def test_cancel_by_domain_prompts_for_confirmation_on_a_terminal(
    storing: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    going = [Task(task_guid=f"t{n}", state=Task.RUNNING) for n in range(2)]
    storing.streams = {"TaskService/List": [ListTasksReply(tasks=going)]}
    questions: list[str] = []

    def refuse(question: str, err: bool) -> bool:
        questions.append(question)
        return False

    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("typer.confirm", refuse)
    assert run("task", "cancel", "-d", "shop").status == 1
    assert questions == ["Cancel 2 tasks in domain shop (2 running)?"]
    assert storing.asked("TaskService/Cancel") == []
    assert run("task", "cancel", "-y", "-d", "shop").status == 0
    assert (len(questions), len(storing.asked("TaskService/Cancel"))) == (1, 2)


def test_rerun_creates_a_new_task_with_the_same_definition(storing: FakeCluster, run: Run) -> None:
    storing.calls["TaskService/Get"] = GetTaskReply(task=shown(a_task()))
    result = run("task", "rerun", "nightly-report")
    (request,) = storing.asked("TaskService/Desire")
    guid = request.definition.task_guid
    assert re.fullmatch("nightly-report-rerun-[0-9a-f]{6}", guid)
    assert (result.status, result.text) == (0, f"{guid}\n")
    assert "creating a new task with the definition of nightly-report" in result.err
    request.definition.task_guid = "nightly-report"
    assert request.definition == shown(a_task()).definition


@pytest.mark.parametrize("failed", [False, True])
def test_rerun_with_wait_reports_the_result(storing, run, monkeypatch, failed):
    monkeypatch.setattr("diegod.cli.task.submit.rerun_guid", lambda *_: "again")
    storing.calls["TaskService/Get"] = GetTaskReply(task=shown(a_task()))
    storing.watched = [an_end("again", failed)]
    result = run("task", "rerun", "--wait", "nightly-report")
    assert (result.status, f"exit status {failed:d}" in result.text) == (failed, True)


@pytest.mark.parametrize(
    ("guid", "again"),
    [
        ("a", "a-rerun-0123ab"),
        ("a-rerun-fedcba", "a-rerun-0123ab"),
        ("x" * 128, "x" * 115 + "-rerun-0123ab"),
    ],
)
def test_a_rerun_guid_derives_from_the_original_and_fits_the_length_limit(
    guid: str, again: str
) -> None:
    assert rerun_guid(guid, "0123ab") == again
    assert len(again) <= 128


def test_wait_for_many_tasks_uses_one_watch_and_preserves_their_order(
    storing: FakeCluster, run: Run
) -> None:
    storing.calls["TaskService/Get"] = lambda r: GetTaskReply(task=a_task(r.task_guid))
    resolving = a_task("b", state=Task.RESOLVING)
    storing.watched = [
        WatchReply(
            rows=[Change(task=Task(task_guid="a", state=Task.RUNNING)), Change(task=resolving)],
            rows_end=True,
        ),
        WatchReply(changes=[Change(verb=Change.CHANGED, task=a_task("other"))]),
        WatchReply(changes=[Change(verb=Change.CHANGED, task=a_task("a"))]),
    ]
    result = run("task", "wait", "-o", "name", "a", "b")
    assert (result.status, result.text) == (0, "a\nb\n")
    assert len(storing.asked("watch")) == 1


def test_wait_reports_a_removed_task_as_not_found(storing: FakeCluster, run: Run) -> None:
    going = Task(task_guid="nightly-report", state=Task.RUNNING)
    storing.watched = [
        WatchReply(rows=[Change(task=going)], rows_end=True),
        WatchReply(changes=[Change(verb=Change.REMOVED, task=going)]),
    ]
    assert run("task", "wait", "nightly-report").status == 3


def test_show_prints_the_result_failure_and_callback(storing: FakeCluster, run: Run) -> None:
    task = a_task(
        failed=True, exit_status=3, failure=Task.PROGRAM, failure_reason="exited with status 3",
        result="42 rows", schedule_name="nightly",
        callback=Callback(url="https://ci.example.com/", tries=2, last_error="HTTP 503"),
    )  # fmt: skip
    storing.calls["TaskService/Get"] = GetTaskReply(task=task)
    lines = dict(line.split(None, 1) for line in run("task", "show", "x").text.splitlines())
    assert lines["failure"] == "PROGRAM"
    assert lines["reason"] == "exited with status 3"
    assert lines["result"].split(None, 1) == ["file", "42 rows"]
    assert lines["callback"].startswith("https://ci.example.com/: 2 attempts failed, next at ")
    assert lines["created"].split(None, 1) == ["by", "schedule nightly, dispatched manually"]


def test_rm_reports_the_deletion_unless_quiet(storing: FakeCluster, run: Run) -> None:
    result = run("task", "rm", "nightly-report")
    assert (result.status, result.err) == (0, "task nightly-report deleted\n")
    assert run("task", "rm", "-q", "nightly-report").err == ""


def test_a_unique_prefix_selects_a_task(storing: FakeCluster, run: Run) -> None:
    answers = [*[DomainError(Reason.RESOURCE_NOT_FOUND, "none")] * 2, GetTaskReply(task=a_task())]
    storing.calls["TaskService/Get"] = lambda request: answers.pop(0)
    storing.streams = {"TaskService/List": [ListTasksReply(tasks=[a_task()])]}
    assert run("task", "show", "night").status == 0
    guids = [request.task_guid for request in storing.asked("TaskService/Get")]
    assert guids == ["night", "night", "nightly-report"]  # as a name, as a guid, then by prefix


def test_ls_sends_its_filters_to_the_cluster(storing: FakeCluster, run: Run) -> None:
    storing.streams = {"TaskService/List": [ListTasksReply()]}
    result = run("task", "ls", "-d", "shop", "--state", "running", "--cell", "cell-1")
    assert (result.status, result.out, result.err) == (0, b"", "no tasks\n")
    (request,) = storing.asked("TaskService/List")
    assert (request.domain, request.state, request.cell_id) == ("shop", Task.RUNNING, "cell-1")


def test_an_empty_list_prints_nothing_in_json_format(storing: FakeCluster, run: Run) -> None:
    storing.streams = {"TaskService/List": [ListTasksReply()]}
    result = run("task", "list", "-o", "json")
    assert (result.status, result.out, result.err) == (0, b"", "")


def test_the_domain_of_the_environment_is_the_default(
    storing: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DIEGOD_DOMAIN", "shop")
    storing.streams = {"TaskService/List": [ListTasksReply()]}
    run("task", "ls")
    run("task", "ls", "-d", "")
    assert [request.domain for request in storing.asked("TaskService/List")] == ["shop", ""]


def test_logs_are_written_as_raw_bytes(storing: FakeCluster, run: Run) -> None:
    chunks = [LogChunk(data=b"a\xff"), LogChunk(data=b"e", stream=LogChunk.STDERR)]
    storing.streams = {"LogService/Read": [ReadLogsReply(chunks=chunks)]}
    result = run("logs", "task:nightly-report", "-f", "--tail", "3")
    assert (result.out, result.err) == (b"a\xff", "e")
    (request,) = storing.asked("LogService/Read")
    assert (request.follow, request.tail_lines) == (True, 3)
