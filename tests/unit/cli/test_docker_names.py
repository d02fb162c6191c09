"""The names that Docker users type: `ps`, `logs`, `service`, `node` and `--replicas`."""

import io
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from diegod.cli.app import ALIASES
from diegod.models.errors import DomainError, Reason
from diegod.v1.cell_pb2 import GetCellReply, ListCellsReply
from diegod.v1.lrp_pb2 import DesireLrpReply, GetLrpReply, ListInstancesReply, ListLrpsReply
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import LogChunk, ReadLogsReply
from diegod.v1.task_pb2 import GetTaskReply, ListTasksReply, ListTasksRequest
from tests.unit.cli import records
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster
from tools.reference.commands import all_commands

NOT_FOUND = DomainError(Reason.RESOURCE_NOT_FOUND, "not found")


@pytest.fixture
def busy(cluster: FakeCluster) -> FakeCluster:
    """A cluster with the LRP web, and a finished, a running and a pending task."""
    tasks = {
        "done": records.a_task("done"),
        "job": records.a_task("job", state=Task.RUNNING),
        "queued": records.a_task("queued", state=Task.PENDING),
    }
    lrp = records.the_lrp()
    lrp.desired_lrp.needs.image = "docker://nginx:1.27@sha256:" + "0" * 64
    lrp.instances[0].definition_revision = 9

    def list_tasks(request: ListTasksRequest) -> list[ListTasksReply]:
        found = [each for each in tasks.values() if request.state in (Task.INVALID, each.state)]
        return [ListTasksReply(tasks=found)]

    cluster.calls = {
        "LrpService/Get": lambda request: lrp if request.process_guid == "web" else NOT_FOUND,
        "LrpService/Desire": DesireLrpReply(desired_lrp=lrp.desired_lrp),
        "TaskService/Get": lambda request: (
            GetTaskReply(task=tasks[request.task_guid]) if request.task_guid in tasks else NOT_FOUND
        ),
        "CellService/Get": GetCellReply(cell=records.a_cell()),
    }
    cluster.streams = {
        "TaskService/List": list_tasks,
        "LrpService/List": [ListLrpsReply(desired_lrps=[lrp.desired_lrp])],
        "LrpService/ListInstances": [ListInstancesReply(actual_lrps=lrp.instances)],
        "CellService/List": [ListCellsReply(cells=[records.a_cell()])],
        "LogService/Read": lambda request: [
            ReadLogsReply(
                chunks=[LogChunk(data=f"{request.task_guid}{request.instance_guid}\n".encode())]
            )
        ],
    }
    return cluster


def test_ps_lists_instances_and_active_tasks(busy: FakeCluster, run: Run) -> None:
    assert run("ps", "-o", "name").text.split() == ["web/0", "web/1", "web/2", "job", "queued"]


def test_ps_all_includes_finished_tasks(busy: FakeCluster, run: Run) -> None:
    assert run("ps", "-a", "-o", "name").text.split()[3:] == ["done", "job", "queued"]


def test_ps_shows_the_image_of_current_instances_only(busy: FakeCluster, run: Run) -> None:
    rows = [line.split()[:4] for line in run("ps").text.splitlines()]
    assert rows[1] == ["web/0", "instance", "nginx:1.27", "RUNNING"]
    assert rows[3] == ["web/2", "instance", "-", "RUNNING"]


def test_ps_filters_by_domain_and_cell(busy: FakeCluster, run: Run) -> None:
    assert run("ps", "-d", "shop", "--cell", "cell-2").status == 0
    requests = [*busy.asked("LrpService/ListInstances"), *busy.asked("TaskService/List")]
    assert [(each.domain, each.cell_id) for each in requests] == [("shop", "cell-2")] * 3


def test_ps_lists_a_task_once_if_it_starts_between_queries(busy: FakeCluster, run: Run) -> None:
    busy.streams["LrpService/ListInstances"] = []
    busy.streams["TaskService/List"] = lambda request: [
        ListTasksReply(tasks=[records.a_task("job", state=request.state)])
    ]
    row = json.loads(run("ps", "-o", "json").text)
    assert (row["kind"], row["name"], row["state"]) == ("task", "job", "RUNNING")


@pytest.mark.parametrize(
    ("kind", "words"),
    [("lrp", ["web"]), ("lrp", ["web/2", "--tail", "5"]), ("task", ["job", "-f", "--tail", "3"])],
)
def test_logs_finds_the_kind_of_a_name(
    kind: str, words: list[str], busy: FakeCluster, run: Run
) -> None:
    expected = run("logs", f"{kind}:{words[0]}", *words[1:])
    requests = busy.asked("LogService/Read")
    assert expected.out
    assert run("logs", *words) == expected
    assert busy.asked("LogService/Read") == requests * 2


def test_logs_needs_the_kind_if_a_task_and_an_lrp_share_a_name(busy: FakeCluster, run: Run) -> None:
    busy.calls["TaskService/Get"] = GetTaskReply(task=records.a_task("web"))
    result = run("logs", "web")
    assert result.status == 2
    assert "task:web" in result.err
    assert run("logs", "task:web").text == "web\n"
    assert run("logs", "lrp:web/0").text == "i0\n"


@pytest.mark.parametrize(
    ("words", "status"), [(["job", "--previous"], 2), (["web", "-f", "--previous"], 2), (["x"], 3)]
)
def test_logs_with_invalid_arguments_fails_without_reading_a_log(
    words: list[str], status: int, busy: FakeCluster, run: Run
) -> None:
    assert run("logs", *words).status == status
    assert busy.asked("LogService/Read") == []


@pytest.mark.parametrize(
    "words", [["service", "ls"], ["service", "ps", "web"], ["node", "ls"], ["node", "rm", "cell-1"]]
)
def test_an_alias_runs_its_command(words: list[str], busy: FakeCluster, run: Run) -> None:
    result = run(*words)
    assert result.status == (4 if "rm" in words else 0)  # cell-1 is not missing
    assert result == run(ALIASES[words[0]], *words[1:])


def test_service_run_accepts_replicas(busy: FakeCluster, run: Run) -> None:
    assert run("service", "run", "web", "--replicas", "3", "--detach", "true").status == 0
    assert busy.asked("LrpService/Desire")[0].definition.instances == 3


def test_every_instances_option_accepts_replicas() -> None:
    options = [each.opts for context in all_commands() for each in context.command.params]
    spellings = [each for each in options if "--instances" in each]
    assert len(spellings) >= 3
    assert [each for each in spellings if "--replicas" not in each] == []


def test_help_lists_the_docker_aliases(run: Run) -> None:
    names = [line.strip().partition("  ")[0] for line in run("--help").text.splitlines()]
    assert {"ps", "logs", "lrp, service", "cell, node"} <= set(names)
    assert run("node", "drain", "-h").text.startswith("Usage: diegod node drain ")


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (["services"], 'Did you mean "service"?'),
        (["nodes"], 'Did you mean "node"?'),
        (["log"], 'Did you mean "logs"?'),
        (["pss"], 'Did you mean "ps"?'),
        (["stack"], 'Did you mean "compose"?'),
        (["service", "create"], 'Did you mean "run"?'),
        (["node", "inspect"], 'Did you mean "show"?'),
        (["service", "update", "web", "--replica", "3"], "--replicas"),
    ],
)
def test_a_near_miss_gets_a_hint(words: list[str], hint: str, run: Run) -> None:
    result = run(*words)
    assert result.status == 2
    assert hint in result.err


@pytest.mark.integration
@pytest.mark.parametrize(
    ("line", "completions"),
    [
        ("serv", ["service"]),
        ("no", ["node"]),
        ("lo", ["logs", "login"]),
        ("ps", ["ps"]),
        ("node dr", ["drain"]),
        ("service update --rep", ["--replicas"]),
    ],
)
def test_shell_completion_offers_the_matching_commands(
    line: str, completions: list[str], tmp_path: Path
) -> None:
    environment = {
        "HOME": str(tmp_path),
        "PATH": os.environ["PATH"],
        "_DIEGOD_COMPLETE": "complete_bash",
        "COMP_WORDS": f"diegod {line}",
        "COMP_CWORD": str(len(line.split())),
    }
    done = subprocess.run(
        [sys.executable, "-m", "diegod"],
        capture_output=True,
        check=True,
        text=True,
        env=environment,
    )
    assert done.stdout.split() == completions


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("rm -f web", "diegod lrp rm NAME"),
        ("stop web", "diegod lrp stop NAME"),
        ("restart web", "diegod lrp restart NAME"),
        ("inspect web", "diegod lrp show NAME"),
        ("images", "diegod image ls"),
        ("build -t a .", "diegod image build"),
        ("up -d", "diegod compose up"),
        ("stauts", '"status"'),
        ("compose rm", '"down"'),
    ],
)
def test_a_docker_command_gets_a_hint_with_its_equivalent(
    line: str, command: str, run: Run
) -> None:
    result = run(*line.split())
    assert (result.status, command in result.err) == (2, True), result.err


def test_ps_q_mentions_names_only_on_a_terminal(
    busy: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    piped = run("ps", "-q")
    assert (piped.text, piped.err) == (run("ps").text, "")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert "-o name" in run("ps", "-q").err
    assert run("ps", "-q", "-o", "name").err == run("ps").err == ""


@pytest.mark.parametrize("answer", ["y", "n"])
def test_lrp_run_lists_what_it_removes_and_prompts_for_confirmation(
    busy: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch, answer: str
) -> None:
    stored = busy.calls["LrpService/Desire"].desired_lrp
    stored.definition.environment_variables["KEY"] = "hush"
    stored.definition.routes.http.add(hostname="shop.test", path="/")
    busy.calls["LrpService/Get"] = GetLrpReply(desired_lrp=stored)
    typed = io.StringIO(f"{answer}\n")
    monkeypatch.setattr(typed, "isatty", lambda: True, raising=False)
    monkeypatch.setattr(sys, "stdin", typed)
    result = run("lrp", "run", "web", "--detach", "true")
    for lost in ("2 instances of 3", "the route shop.test/", "environment_variables.KEY", "ports"):
        assert lost in result.err
    assert "hush" not in result.err
    assert (result.status, len(busy.asked("LrpService/Desire"))) == (
        (0, 1) if answer == "y" else (1, 0)
    )
