"""`diegod lrp …`: flags, files, waiting, logs."""

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.status.rollout import progress
from diegod.v1.event_pb2 import StoryReply, WatchReply
from diegod.v1.ingress_pb2 import GetIngressReply, IngressRouter
from diegod.v1.lrp_pb2 import DesireLrpReply, GetLrpReply, RemoveLrpReply
from diegod.v1.record_pb2 import ActualLrp, Change
from diegod.v1.stream_pb2 import ListLogsReply, LogChunk, ReadLogsReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import an_instance, an_lrp_row, the_lrp
from tests.unit.client.fake_cluster import FakeCluster

NOT_FOUND = DomainError(Reason.RESOURCE_NOT_FOUND, "there is none")
SPEC = "kind: lrp\nprocess_guid: web\nrootfs: preloaded:busybox\naction: {run: {path: /bin/web}}\n"


def rows(*instances: ActualLrp) -> WatchReply:
    changes = [Change(verb=Change.CREATED, actual_lrp=row) for row in instances]
    return WatchReply(rows=changes, rows_end=True)


def gone(row: ActualLrp) -> WatchReply:
    return WatchReply(changes=[Change(verb=Change.REMOVED, actual_lrp=row)])


@pytest.fixture
def empty(cluster: FakeCluster) -> FakeCluster:
    """A cluster without LRPs, in which a new LRP starts successfully."""
    cluster.calls = {
        "LrpService/Get": NOT_FOUND,
        "LrpService/Desire": DesireLrpReply(desired_lrp=an_lrp_row(instances=1)),
        "LrpService/Remove": RemoveLrpReply(),
    }
    cluster.watched = [rows(), WatchReply(changes=rows(an_instance(0)).rows)]
    return cluster


FLAGS = ["-n", "3", "--port", "8080:http", "--port", "9100", "--check", "http:8080/ok"]
COMMAND = ["httpd", "-f", "-p", "8080", "-n", "9"]


@pytest.mark.parametrize(
    "words",
    [
        ["web", *FLAGS, "--", *COMMAND],
        ["web", *FLAGS, *COMMAND],
        [*FLAGS, "web", *COMMAND],
        [*FLAGS, "web", "--", *COMMAND],
        [*FLAGS[:2], "web", *FLAGS[2:], *COMMAND],
        [*FLAGS, "--", "web", *COMMAND],
        ["web", "-n3", *FLAGS[2:], *COMMAND],
        ["web", "-qn3", *FLAGS[2:], *COMMAND],
        ["web", "--instances=3", *FLAGS[2:], *COMMAND],
    ],
)
def test_options_are_accepted_before_and_after_the_name(
    words: list[str], empty: FakeCluster, run: Run
) -> None:
    assert run("lrp", "run", "--detach", *words).status == 0
    definition = empty.asked("LrpService/Desire")[0].definition
    assert (definition.process_guid, definition.instances) == ("web", 3)
    assert [definition.action.run.path, *definition.action.run.args] == COMMAND
    assert [(port.container_port, port.name) for port in definition.ports] == [
        (8080, "http"),
        (9100, ""),
    ]
    check = definition.check_definition.checks[0].http_check
    assert (check.port, check.path) == (8080, "/ok")


def test_run_prints_the_startup_progress(empty: FakeCluster, run: Run) -> None:
    router = IngressRouter(domain="localhost", http_port=8880)
    empty.calls["IngressService/Get"] = GetIngressReply(routers=[router])
    result = run("lrp", "run", "web", "--", "true")
    assert (result.status, result.out) == (0, b"")
    assert result.err.splitlines() == [
        "web is starting",
        "web is running: 1 of 1",
        "web: http://web.example.com:8880",
    ]


@pytest.mark.parametrize("words", [["--verbose", "lrp", "run"], ["lrp", "run", "--verbose"]])
def test_verbose_adds_revisions_and_states(words: list[str], empty: FakeCluster, run: Run) -> None:
    empty.calls["IngressService/Get"] = GetIngressReply()
    lines = run(*words, "web", "--", "true").err.splitlines()
    assert lines[0] == "web  1 instance  (revision 10)"
    assert lines[2].startswith("  web/0  cell-1  RUNNING  after ")


def test_a_failure_prints_the_steps_and_suggests_an_image(empty: FakeCluster, run: Run) -> None:
    empty.watched = [rows(an_instance(0, state=ActualLrp.CRASHED, crash_count=3))]
    *_, step, error = run("lrp", "run", "web", "nginx").err.splitlines()
    assert step == "web  1 instance  (revision 10)"
    assert error.endswith("If nginx is an image, put --image before it, or use diegod run")


def test_run_exits_with_1_if_the_lrp_crashes(empty: FakeCluster, run: Run) -> None:
    crashed = an_instance(0, state=ActualLrp.CRASHED, crash_count=3, crash_reason="no such file")
    empty.watched = [rows(crashed)]
    result = run("lrp", "run", "web", "--", "/nope")
    assert result.status == 1
    assert result.err.endswith("diegod: web/0 crashed 3 times, restarting in 30 s: no such file\n")


def test_run_exits_with_6_for_an_unplaced_lrp_without_further_events(
    empty: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress, "PLACEMENT_PATIENCE_S", 0.05)
    row = an_instance(0, state=ActualLrp.UNCLAIMED, placement_error="2 cells: 2 short of memory")
    row.ClearField("net_info")
    empty.watched = [rows(row)]
    result = run("lrp", "run", "web", "--", "true")
    assert result.status == 6
    assert "web/0 could not be placed: 2 cells: 2 short of memory." in result.err


def test_apply_sends_the_expected_revision(empty: FakeCluster, run: Run) -> None:
    with open("web.yaml", "w") as file:
        file.write(SPEC)
    empty.calls["LrpService/Get"] = GetLrpReply(desired_lrp=an_lrp_row())
    assert run("apply", "--detach", "web.yaml").status == 0
    revisions = [request.expected_revision for request in empty.asked("LrpService/Desire")]
    assert revisions == [11]


def test_apply_of_an_unchanged_definition_reports_no_change(empty: FakeCluster, run: Run) -> None:
    with open("web.yaml", "w") as file:
        file.write(SPEC)
    row = an_lrp_row(instances=1)
    empty.calls["LrpService/Desire"] = DesireLrpReply(desired_lrp=row, already_there=True)
    assert run("apply", "--detach", "web.yaml").err == "web: no change\n"


def test_apply_of_an_invalid_file_stores_nothing(empty: FakeCluster, run: Run) -> None:
    with open("web.yaml", "w") as file:
        file.write(SPEC + "cpu_weight: 0\nmemroy_mb: 1\n---\nkind: task\n")
    result = run("apply", "web.yaml")
    assert (result.status, empty.requests) == (2, [])
    assert result.err.splitlines() == [
        "web.yaml:5 cpu_weight: 0 is not within 1–100",
        "web.yaml:6 memroy_mb: unknown field; did you mean memory_mb?",
        "web.yaml:8 task_guid: is required",
        "web.yaml:8 rootfs: is required: docker://IMAGE, preloaded:NAME, dir:/PATH",
        "web.yaml:8 action: is required: set action.run to the command to run",
        "diegod: nothing was stored",
    ]


def test_apply_reports_a_missing_file(empty: FakeCluster, run: Run) -> None:
    result = run("apply", "nothing.yaml")
    assert (result.status, result.err) == (
        1,
        "diegod: nothing.yaml: no such file or directory\n",
    )


def test_the_yaml_output_of_show_can_be_applied(empty: FakeCluster, run: Run) -> None:
    empty.calls["LrpService/Get"] = the_lrp()
    with open("web.yaml", "wb") as file:
        file.write(run("lrp", "show", "-o", "yaml", "web").out)
    assert run("apply", "--detach", "web.yaml").status == 0
    stored = empty.asked("LrpService/Desire")[0].definition
    assert stored == the_lrp().desired_lrp.definition


def test_show_yaml_has_the_current_instance_count(empty: FakeCluster, run: Run) -> None:
    reply = the_lrp()
    reply.desired_lrp.instances = 7
    empty.calls["LrpService/Get"] = reply
    assert "instances: 7\n" in run("lrp", "show", "-o", "yaml", "web").text


def test_rm_removes_the_lrp_and_waits_until_it_is_gone(empty: FakeCluster, run: Run) -> None:
    empty.calls["LrpService/Get"] = the_lrp()
    empty.watched = [rows(an_instance(0)), gone(an_instance(0))]
    result = run("lrp", "rm", "-y", "web")
    assert result.status == 0
    assert result.err.splitlines() == ["web is stopping", "web is removed"]
    assert [request.process_guid for request in empty.asked("LrpService/Remove")] == ["web"]


def a_log(text: bytes) -> list[ReadLogsReply]:
    return [ReadLogsReply(chunks=[LogChunk(data=text)])]


def test_logs_of_one_instance_are_printed_verbatim(empty: FakeCluster, run: Run) -> None:
    empty.calls["LrpService/Get"] = the_lrp()
    empty.streams = {"LogService/Read": a_log(b"raw\xffno newline")}
    result = run("logs", "web/2", "--tail", "5")
    assert result.out == b"raw\xffno newline"
    (request,) = empty.asked("LogService/Read")
    assert (request.instance_guid, request.tail_lines, request.follow) == ("i2", 5, False)


def test_logs_of_several_instances_prefix_each_line_with_its_instance(
    empty: FakeCluster, run: Run
) -> None:
    empty.calls["LrpService/Get"] = the_lrp()
    empty.streams = {
        "LogService/Read": lambda request: a_log(f"{request.instance_guid}\nx".encode())
    }
    lines = run("logs", "lrp:web").text.splitlines()
    assert sorted(lines) == [
        "web/0  i0", "web/0  x", "web/1  i1", "web/1  x", "web/2  i2", "web/2  x",
    ]  # fmt: skip


def test_an_unavailable_log_does_not_hide_the_logs_of_other_instances(
    empty: FakeCluster, run: Run
) -> None:
    """web/0 has not started, and the cell of web/1 is missing."""
    refusals = {
        "i0": [DomainError(Reason.RESOURCE_NOT_FOUND, "it has not started anywhere")],
        "i1": [DomainError(Reason.CELL_MISSING, "it ran on cell cell-9, which is missing")],
    }
    empty.calls["LrpService/Get"] = the_lrp()
    empty.streams = {
        "LogService/Read": lambda request: refusals.get(request.instance_guid, a_log(b"hello"))
    }
    result = run("logs", "lrp:web")
    assert (result.status, result.text) == (5, "web/2  hello\n")
    assert result.err == (
        "web/1: it ran on cell cell-9, which is missing\n"
        "diegod: the logs of 1 of 3 instances are incomplete\n"
    )


@pytest.mark.parametrize(
    ("listed", "lines", "notice"),
    [
        (ListLogsReply(cell_id="c9"), [], ""),
        (ListLogsReply(cell_id="c9", coverage="EARLIER_RELEASE"), ["former"], "earlier release"),
        (ListLogsReply(cell_id="c9", coverage="UNREACHABLE"), ["former"], "is missing"),
        (ListLogsReply(cell_id="c9", logs=[{"deleted": True}]), [], "kept_output_days"),
        (ListLogsReply(cell_id="c8"), [], "cell was removed"),
    ],
)
def test_a_search_reports_missing_logs_and_falls_back_to_stories(empty, run, listed, lines, notice):
    ran = {"state": "RUNNING", "instance_guid": "former", "cell_id": "c9"}
    empty.calls |= {
        "LrpService/Get": the_lrp(),
        "EventService/Story": StoryReply(transitions=[ran]),
    }
    empty.streams = {
        "LogService/List": [listed, ListLogsReply(cell_id="cell-1")],
        "LogService/Read": lambda request: a_log(request.instance_guid.encode()),
    }
    result = run("logs", "web/0", "--grep", ".")
    assert (result.status, result.text.split()) == (0, lines)
    assert notice in result.err if notice else not result.err


def test_logs_of_an_unknown_instance_exits_with_3(empty: FakeCluster, run: Run) -> None:
    empty.calls["LrpService/Get"] = the_lrp()
    result = run("logs", "web/9")
    assert result.status == 3
    assert result.err == "diegod: no instance found for web/9. See diegod lrp ps web\n"
