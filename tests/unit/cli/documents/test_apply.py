"""`diegod apply FILE…` and `diegod plan FILE…`: documents of any kind."""

import json
from pathlib import Path

import pytest

from diegod.cli.terminal import session
from diegod.models.errors import DomainError, Reason
from diegod.v1.cluster_pb2 import GetBbsStatusReply
from diegod.v1.domain_pb2 import ListDomainsReply, UpsertDomainReply
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.lrp_pb2 import DesireLrpReply
from diegod.v1.record_pb2 import DesiredLrp, Task
from diegod.v1.task_pb2 import DesireScheduleReply, DesireTaskReply, GetTaskReply
from diegod.v1.volume_pb2 import CreateVolumeReply, ListVolumesReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import a_schedule, an_lrp_row, shown
from tests.unit.cli.records import a_task as a_task_row
from tests.unit.client.fake_cluster import FakeCluster

NOT_FOUND = DomainError(Reason.RESOURCE_NOT_FOUND, "there is none")
BODY = "rootfs: preloaded:busybox\naction: {run: {path: /bin/true}}\n"
WEB = f"kind: lrp\nprocess_guid: web\n{BODY}depends_on: [{{lrp: db}}, {{task: schema}}]\n"
DB = f"kind: lrp\nprocess_guid: db\n{BODY}"
SCHEMA = f"kind: task\ntask_guid: schema\n{BODY}depends_on: [{{lrp: db}}]\n"
NIGHTLY = (
    "kind: task_schedule\nname: nightly\ncron: '@daily'\n"
    "task: {rootfs: preloaded:busybox, action: {run: {path: /bin/true}}}\n"
)
SHOP = "kind: domain\ndomain: shop\nttl_s: 60\n"


FETCH, LOAD = (NIGHTLY.replace("nightly", name) for name in ("fetch", "load"))


def test_a_dependency_on_a_schedule_is_rejected(
    storing: FakeCluster, run: Run, tmp_path: Path
) -> None:
    waiting = LOAD.replace("task: {", "task: {depends_on: [{task: fetch}], ")
    (tmp_path / "steps.yaml").write_text(f"{FETCH}---\n{waiting}")
    for command in ("apply", "plan"):
        result = run(command, str(tmp_path / "steps.yaml"))
        assert result.status == 2
        assert (
            "load depends on task fetch, which is a schedule. Define both as `steps`" in result.err
        )
    assert storing.asked("TaskScheduleService/Desire") == []


@pytest.fixture
def storing(cluster: FakeCluster) -> FakeCluster:
    cluster.calls = {
        "LrpService/Get": NOT_FOUND,
        "TaskService/Get": NOT_FOUND,
        "TaskScheduleService/Get": NOT_FOUND,
        "ClusterService/GetBbsStatus": GetBbsStatusReply(cluster_format=4),
        "DomainService/List": ListDomainsReply(),
        "DomainService/Upsert": UpsertDomainReply(),
        "LrpService/Desire": lambda r: DesireLrpReply(
            desired_lrp=an_lrp_row(r.definition.process_guid)
        ),
        "TaskService/Desire": DesireTaskReply(task=Task(state=Task.PENDING)),
        "TaskScheduleService/Desire": DesireScheduleReply(schedule=a_schedule()),
    }
    return cluster


def files(*texts: str) -> list[str]:
    names = [f"{number}.yaml" for number in range(len(texts))]
    for name, text in zip(names, texts, strict=True):
        with open(name, "w") as file:
            file.write(text)
    return names


def test_dependencies_are_stored_first(storing: FakeCluster, run: Run) -> None:
    result = run("apply", "--detach", *files(WEB + "---\n" + NIGHTLY, SCHEMA, DB, SHOP))
    assert result.status == 0, result.err
    writes = [name for name, _ in storing.requests if name.endswith(("/Desire", "/Upsert"))]
    assert [job.task for job in storing.asked("DomainService/Upsert")[0].jobs] == ["schema"]
    assert writes == [
        "DomainService/Upsert",
        "DomainService/Upsert",
        "LrpService/Desire",
        "TaskService/Desire",
        "LrpService/Desire",
        "TaskScheduleService/Desire",
    ]
    assert [r.definition.process_guid for r in storing.asked("LrpService/Desire")] == ["db", "web"]
    assert result.err.splitlines() == [
        "domain shop is fresh for 60 s",
        "task schema is stored (PENDING)",
        "schedule nightly: stored",
    ]


def test_a_dependency_cycle_gives_one_error(storing: FakeCluster, run: Run) -> None:
    db = f"{DB}depends_on: [{{lrp: web}}]\n"
    result = run("apply", *files(WEB, db))
    assert (result.status, storing.requests) == (2, [])
    assert result.err == ("diegod: depends_on forms a cycle: lrp web → lrp db → lrp web\n")


def test_a_duplicate_name_is_rejected(storing: FakeCluster, run: Run) -> None:
    one, two = files(DB, DB)
    result = run("apply", one, two)
    assert (result.status, storing.requests) == (2, [])
    assert result.err == (
        f"{two}:1 lrp db is already defined at {one}:1\ndiegod: nothing was stored\n"
    )


def test_all_errors_of_all_files_are_reported_together(storing: FakeCluster, run: Run) -> None:
    result = run("apply", *files(DB + "cpu_weight: 0\n", SHOP.replace("60", "no"), NIGHTLY))
    assert (result.status, storing.requests) == (2, [])
    assert [line.partition(": ")[0] for line in result.err.splitlines()] == [
        "0.yaml:5 cpu_weight",
        "1.yaml:3 ttl_s",
        "diegod",
    ]


def test_nothing_is_stored_if_a_document_would_be_rejected(storing: FakeCluster, run: Run) -> None:
    there = shown(a_task_row("schema"))
    there.domain = there.definition.domain = "default"
    storing.calls["TaskService/Get"] = GetTaskReply(task=there)
    result = run("apply", "--detach", *files(DB, SCHEMA))
    assert result.status == 4
    assert "task schema already exists with a different definition (COMPLETED)" in result.err
    assert storing.asked("LrpService/Desire") == []


def test_a_rejection_midway_reports_how_many_documents_were_applied(
    storing: FakeCluster, run: Run
) -> None:
    storing.calls["TaskService/Desire"] = DomainError(Reason.RESOURCE_EXISTS, "it was deleted")
    result = run("apply", "--detach", *files(DB, SCHEMA, WEB))
    assert result.status == 4
    assert result.err.endswith(
        "diegod: task schema: it was deleted. 1 of 3 documents were applied; "
        "fix the error and apply again\n"
    )


def test_plan_lists_documents_in_apply_order_and_stores_nothing(
    storing: FakeCluster, run: Run
) -> None:
    names = files(WEB, SCHEMA, DB, SHOP, NIGHTLY)
    result = run("plan", *names)
    heads = [line for line in result.text.splitlines() if not line.startswith(" ")]
    assert heads == [
        "shop: domain, create",
        "db: create, version 1: 1 instance created",
        "schema: task, create",
        "web: create, version 1: 1 instance created",
        "nightly: task_schedule, create",
    ]
    assert result.err == f"\nTo apply this plan, run: diegod apply {' '.join(names)}\n"
    assert not [name for name, _ in storing.requests if name.endswith(("/Desire", "/Upsert"))]
    assert run("plan", "--exit-code", *names).status == 10


def test_plan_in_json_prints_one_object_per_document(storing: FakeCluster, run: Run) -> None:
    lines = run("plan", "-o", "json", *files(WEB, SCHEMA)).text.splitlines()
    assert [json.loads(line)["kind"] for line in lines] == ["task", "lrp"]


THREE = [DB.replace("db", name) for name in "abc"]
SILENT = DomainError(Reason.UNAVAILABLE, "no leader")


def test_apply_waits_for_a_busy_cluster_unless_the_user_sets_a_timeout(
    storing: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(session, "TIMEOUT_S", 0.1)  # the flag below then counts as the default
    storing.calls["LrpService/Desire"] = lambda request: DesireLrpReply(
        desired_lrp=DesiredLrp(process_guid=request.definition.process_guid)
    )
    storing.watched = [0.4, WatchReply(rows_end=True)]
    waited = run("apply", "--request-timeout", "0.1s", *files(*THREE))
    assert waited.status == 0, waited.err
    hurried = run("apply", "--request-timeout", "0.2s", *files(*THREE))
    assert hurried.status == 5
    assert "all 3 LRPs: stored; only the wait failed" in hurried.err


def test_a_lost_cluster_is_reported_with_what_was_stored(storing: FakeCluster, run: Run) -> None:
    answers = iter([DesireLrpReply(), DesireLrpReply(), SILENT])
    storing.calls["LrpService/Desire"] = lambda _: next(answers)
    result = run("apply", *files(*THREE))
    assert result.status == 5
    assert "2 of 3 documents were applied before lrp c failed" in result.err


@pytest.mark.parametrize(("replicas", "status", "created"), [(1, 0, ["data"]), (2, 4, [])])
def test_volumes_are_checked_with_their_workloads(
    storing: FakeCluster, run: Run, tmp_path: Path, replicas: int, status: int, created: list[str]
) -> None:
    storing.calls["VolumeService/List"] = ListVolumesReply()
    storing.calls["VolumeService/Create"] = CreateVolumeReply()
    mounts = "volume_mounts: [{path: /a, volume: data}, {path: /b, volume: logs}]"
    file = tmp_path / "db.yaml"
    file.write_text(f"{DB}{mounts}\n---\nkind: volume\nname: data\nreplicas: {replicas}\n")
    assert run("plan", str(file)).status == run("apply", str(file), "--detach").status == status
    assert [each.name for each in storing.asked("VolumeService/Create")] == created
