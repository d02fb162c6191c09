"""`task run`: output, statuses, Ctrl-C."""

import os
import signal
from functools import partial

import pytest

from diegod.cli.definition import attached
from diegod.cli.definition.program_status import program_status
from diegod.deploy.waiting import task_follower
from diegod.deploy.waiting.task_status import failure_line
from diegod.models.errors import DomainError, Reason
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.record_pb2 import Change, PlacementNeeds, Resources, Task
from diegod.v1.stream_pb2 import LogChunk, ReadLogsReply
from diegod.v1.task_pb2 import (
    CancelTaskReply,
    DeleteTaskReply,
    DesireTaskReply,
)
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster


def a_change(state: Task.State.ValueType, **given: object) -> WatchReply:
    task = Task(task_guid="t", state=state, **given)  # type: ignore[arg-type]
    return WatchReply(changes=[Change(verb=Change.CHANGED, task=task)])


PENDING = Change(verb=Change.CREATED, task=Task(task_guid="t", state=Task.PENDING))
BEGINNING = WatchReply(rows=[PENDING], rows_end=True)
RUNNING = a_change(Task.RUNNING, cell_id="cell-1")


def ended(**given: object) -> WatchReply:
    return a_change(Task.COMPLETED, cell_id="cell-1", **given)


def output(*chunks: tuple[int, bytes]) -> list[ReadLogsReply]:
    return [
        ReadLogsReply(chunks=[LogChunk(stream=stream, data=data)])  # type: ignore[arg-type]
        for stream, data in chunks
    ]


@pytest.fixture
def running(cluster: FakeCluster) -> FakeCluster:
    """A cluster whose task writes to both streams and exits with 3."""
    cluster.calls = {
        "TaskService/Desire": lambda r: DesireTaskReply(task={"task_guid": r.definition.task_guid}),
        "TaskService/Cancel": CancelTaskReply(),
        "TaskService/Delete": DeleteTaskReply(),
    }
    cluster.streams = {"LogService/Read": output((0, b"out\xff\n"), (1, b"err"), (0, b"no end"))}
    cluster.watched = [
        BEGINNING,
        RUNNING,
        ended(exit_status=3, exit_status_known=True, failed=True),
    ]
    return cluster


def test_run_passes_through_the_exact_output_and_the_exit_status(
    running: FakeCluster, run: Run
) -> None:
    result = run("task", "run", "--name", "t", "sh", "-c", "exit 3")
    assert (result.status, result.out, result.err) == (3, b"out\xff\nno end", "err")
    (log,) = running.asked("LogService/Read")
    assert (log.task_guid, log.follow) == ("t", True)


@pytest.mark.parametrize("dashes", [[], ["--"]])
def test_options_after_the_command_are_passed_to_it(
    dashes: list[str], running: FakeCluster, run: Run
) -> None:
    assert run("task", "run", "--name", "t", *dashes, "sh", "-c", "echo -m", "-q").status == 3
    (request,) = running.asked("TaskService/Desire")
    assert request.definition.action.run.path == "sh"
    assert list(request.definition.action.run.args) == ["-c", "echo -m", "-q"]


def test_flags_become_the_definition(
    running: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: object
) -> None:
    monkeypatch.setenv("PASSED", "on")
    running.streams["CellService/List"] = []
    with open("env", "w") as file:
        file.write("# comment\nA=file\nB=x=y\nC=a$NOBODY\n")
    told = run(
        "task", "run", "-e", "A=flag", "-e", "PASSED", "--env-file", "env", "-m", "1g",
        "--timeout", "1.5s", "-d", "shop", "--rootfs", "dir:/srv", "true",
    )  # fmt: skip
    assert "env:4 $NOBODY is not set, so an empty string is used" in told.err
    definition = running.asked("TaskService/Desire")[0].definition
    variables = {"A": "flag", "B": "x=y", "C": "a", "PASSED": "on"}
    assert dict(definition.environment_variables) == variables
    assert (definition.memory_mb, definition.execution_timeout_ms) == (1024, 1500)
    assert (definition.domain, definition.rootfs) == ("shop", "dir:/srv")
    assert definition.task_guid.startswith("task-")


def test_the_output_of_a_short_lived_task_is_complete(running: FakeCluster, run: Run) -> None:
    end = ended(exit_status_known=True).changes[0]
    running.watched = [WatchReply(rows=[end], rows_end=True)]
    assert run("task", "run", "true").out == b"out\xff\nno end"


def test_rm_deletes_the_record_regardless_of_the_outcome(running: FakeCluster, run: Run) -> None:
    running.watched = [BEGINNING, ended(failed=True, failure=Task.TIMED_OUT)]
    assert run("task", "run", "--rm", "--name", "t", "true").status == 124
    assert [request.task_guid for request in running.asked("TaskService/Delete")] == ["t"]


def test_truncated_output_is_reported_and_the_exit_status_is_preserved(
    running: FakeCluster, run: Run
) -> None:
    gone = DomainError(Reason.RESOURCE_NOT_FOUND, "the cell has it no more")
    running.streams = {"LogService/Read": [*output((0, b"a")), gone]}
    result = run("task", "run", "true")
    assert (result.status, result.out) == (3, b"a")
    assert "the output is incomplete (the cell has it no more)" in result.err


def test_a_stalled_log_stream_times_out(
    running: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(task_follower, "_OUTPUT_SILENCE_S", 0.05)
    running.streams = {"LogService/Read": [*output((0, b"a")), 60.0]}
    result = run("task", "run", "true")
    assert result.status == 3
    assert "the log stream timed out" in result.err


def test_the_reason_for_a_long_wait_is_printed(
    running: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(task_follower, "_PLACEMENT_NOTE_S", 0.02)
    refused = a_change(Task.PENDING, placement_error="2 short of memory")
    running.watched = [BEGINNING, refused, 0.1, ended(exit_status_known=True)]
    result = run("task", "run", "--name", "t", "true")
    assert result.err.startswith("task t is pending: 2 short of memory. See diegod cell ls\n")


def test_the_reason_for_a_short_wait_is_not_printed(running: FakeCluster, run: Run) -> None:
    refused = a_change(Task.PENDING, placement_error="2 short of memory")
    running.watched = [BEGINNING, refused, RUNNING, ended(exit_status_known=True)]
    assert "waits" not in run("task", "run", "true").err


def interrupt() -> None:
    os.kill(os.getpid(), signal.SIGINT)


def test_the_first_ctrl_c_cancels_the_task_and_waits_for_it(running: FakeCluster, run: Run) -> None:
    cancelled = ended(failed=True, failure_reason="task was cancelled")
    running.watched = [BEGINNING, RUNNING, interrupt, 0.05, cancelled]
    result = run("task", "run", "--name", "t", "true")
    assert result.status == 130
    assert len(running.asked("TaskService/Cancel")) == 1
    assert "cancelling task t; press Ctrl-C again to detach" in result.err


def test_sigterm_from_timeout_cancels_the_task_like_ctrl_c(running: FakeCluster, run: Run) -> None:
    """`timeout 3 diegod task run …` sends SIGTERM, twice."""
    cancelled = ended(failed=True, failure_reason="task was cancelled")
    terminate = partial(os.kill, os.getpid(), signal.SIGTERM)
    running.watched = [BEGINNING, RUNNING, terminate, 0.01, terminate, 0.05, cancelled]
    result = run("task", "run", "--name", "t", "true")
    assert result.status == 143
    assert "detached from task" not in result.err
    assert len(running.asked("TaskService/Cancel")) == 1


def test_the_second_ctrl_c_detaches_from_the_task(
    running: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(attached, "_SAME_SIGNAL_S", 0.01)
    running.watched = [BEGINNING, RUNNING, interrupt, 0.05, interrupt, 60.0]
    running.streams = {"LogService/Read": [60.0]}
    result = run("task", "run", "--rm", "--name", "t", "true")
    assert result.status == 130
    assert "detached from task t. See diegod task show t" in result.err
    assert running.asked("TaskService/Delete") == []


@pytest.mark.parametrize(
    ("given", "status", "line"),
    [
        ({}, 0, ""),
        ({"exit_status_known": True, "exit_status": 143, "failed": True}, 143, ""),
        (
            {"failed": True, "failure": Task.TIMED_OUT, "execution_timeout_ms": 1500},
            124,
            "task t timed out after 1.5 s",
        ),
        (
            {"failed": True, "outcome_unknown": True, "failure_reason": "cell-2 was lost"},
            125,
            "task t: outcome unknown: cell-2 was lost. It will not be run again",
        ),
        (
            {"failure": Task.PROGRAM_NOT_FOUND, "failed": True, "failure_reason": "can't run nope"},
            127,
            "task t could not be run: can't run nope",
        ),
        ({"failure": Task.PROGRAM_NOT_EXECUTABLE, "failed": True}, 126, None),
        ({"failed": True, "failure_reason": "not started within time limit"}, 125, None),
        ({"failure": Task.CANCELLED, "failed": True}, 125, "task t was cancelled"),
        (
            {"failure": Task.DRAINED, "failed": True, "cell_id": "cell-1"},
            125,
            "task t was stopped because cell cell-1 was drained",
        ),
        (
            {
                "failure": Task.OUT_OF_MEMORY,
                "failed": True,
                "exit_status_known": True,
                "exit_status": 137,
                "needs": PlacementNeeds(resources=Resources(memory_mb=128)),
            },
            137,
            "task t: out of memory (limit 128 MB). Raise the limit with -m",
        ),
        # The message text does not affect the status.
        ({"failed": True, "failure_reason": "timed out: no such file"}, 125, None),
        (
            {
                "failed": True,
                "exit_status_known": True,
                "failure_reason": "no result file at /result",
            },
            125,
            "task t failed: no result file at /result",
        ),
    ],
)
def test_the_task_outcome_determines_the_exit_status_and_message(
    given: dict[str, object], status: int, line: str | None
) -> None:
    task = Task(task_guid="t", state=Task.COMPLETED, **given)  # type: ignore[arg-type]
    assert program_status(task) == status
    if line is not None:
        assert failure_line(task) == line


@pytest.mark.parametrize(
    "arguments",
    [["--nope"], [], ["-m", "much", "true"], ["--name", "a b", "true"], ["-e", "UNSET_X", "true"]],
)
def test_a_failure_of_run_itself_exits_with_125(
    arguments: list[str], running: FakeCluster, run: Run
) -> None:
    assert run("task", "run", *arguments).status == 125
    assert running.requests == []


def test_a_rejection_exits_with_125_or_with_4_if_detached(cluster: FakeCluster, run: Run) -> None:
    refusal = DomainError(Reason.RESOURCE_EXISTS, "task t exists with another definition")
    cluster.calls = {"TaskService/Desire": refusal}
    result = run("task", "run", "--name", "t", "true")
    assert result.status == 125
    assert result.err == "diegod: task t exists with another definition\n"
    assert run("task", "run", "--detach", "--name", "t", "true").status == 4


def test_flags_set_the_cell_result_file_and_callback(cluster: FakeCluster, run: Run) -> None:
    cluster.calls = {"TaskService/Desire": DesireTaskReply(task=Task(task_guid="t"))}
    cluster.watched = [BEGINNING, ended(exit_status_known=True)]
    cluster.streams = {"LogService/Read": []}
    flags = ["--on", "cell-2", "--result-file", "/tmp/r", "--callback", "https://ci.example.com/"]
    assert run("task", "run", *flags, "--name", "t", "true").status == 0
    definition = cluster.asked("TaskService/Desire")[0].definition
    assert definition.placement.cell_id == "cell-2"
    assert definition.result_file == "/tmp/r"
    assert definition.completion_callback_url == "https://ci.example.com/"


@pytest.mark.parametrize(
    "words", [["-d", "echo", "hello"], ["-d", "echo", "-n", "x"], ["-d", "echo"]]
)
def test_dash_d_mistaken_for_detach_gets_a_hint(
    words: list[str], running: FakeCluster, run: Run
) -> None:
    running.watched = [BEGINNING, ended(failed=True, failure_reason="can't run hello: not found")]
    hint = "run in the background, use --detach"
    assert hint in run("task", "run", *words).err
    assert hint not in run("task", "run", "-d", "shop", "hello").err


def test_help_after_dash_d_prints_no_hint(run: Run) -> None:
    assert run("task", "run", "-d", "echo", "-h").err == ""


def test_output_is_read_from_the_second_cell_if_the_first_rejects_the_task(
    running: FakeCluster, run: Run
) -> None:
    logs = [[], output((0, b"ran"))]
    running.streams = {"LogService/Read": lambda request: logs.pop(0)}
    running.watched = [
        BEGINNING,
        a_change(Task.RUNNING, cell_id="cell-2", attempt=1),
        0.05,  # the first log is read meanwhile
        a_change(Task.PENDING),
        ended(exit_status_known=True, attempt=2),
    ]
    assert run("task", "run", "true").out == b"ran"
