"""Compares each command's exact output with a golden file, to catch renamed keys or lost columns.

DIEGOD_UPDATE_GOLDEN=1 regenerates the files. Review the diff, because users will see these changes.
"""

import json
from pathlib import Path

import pytest

from diegod.v1.brain_pb2 import ExplainReply
from diegod.v1.cell_pb2 import ControlCellReply, GetCellReply, ListCellsReply
from diegod.v1.cluster_pb2 import RekeyReply, RemoveMemberReply, TransferLeadershipReply
from diegod.v1.disk_pb2 import CellDisk, DiskPart, MeasureDisksReply
from diegod.v1.domain_pb2 import ListDomainsReply, UpsertDomainReply
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.image_pb2 import ImageUser, ListCachedImagesReply
from diegod.v1.imported_image_pb2 import ListImportedImagesReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.lrp_pb2 import (
    ControlLrpReply,
    DesireLrpReply,
    ListInstancesReply,
    ListLrpsReply,
    LrpHistoryReply,
    RemoveLrpReply,
    RetireInstanceReply,
    ScaleLrpReply,
)
from diegod.v1.machine_pb2 import ListTokensReply
from diegod.v1.record_pb2 import AllowRule, Domain, NetworkPolicy, PeerProblem, Task
from diegod.v1.registry_pb2 import ListLoginsReply
from diegod.v1.secret_pb2 import GetSecretReply, ListSecretsReply
from diegod.v1.task_pb2 import (
    CancelTaskReply,
    ControlScheduleReply,
    DesireTaskReply,
    DispatchTaskReply,
    GetScheduleReply,
    GetTaskReply,
    ListSchedulesReply,
    ListTasksReply,
)
from tests.unit.cli import records
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster

_RULES = [AllowRule(from_domain="blog", service="api", port=80), AllowRule(from_domain="wiki")]
_POLICY = NetworkPolicy(domains=[Domain(domain="shop", isolated=True, allow_rules=_RULES)])
_BLOCKED = PeerProblem(
    cell_id="cell-1",
    peer_cell_id="cell-2",
    cause=PeerProblem.VXLAN_BLOCKED,
    uses_host_ports=True,
    udp_port=8473,
)
_SIZES = {"size_bytes": 1 << 30, "reclaimable_bytes": 1 << 29}
_DISK = CellDisk(
    cell_id="cell-1",
    size_bytes=40 << 30,
    free_bytes=24 << 30,
    reserved_bytes=2 << 30,
    remainder_bytes=10 << 30,
    parts=[
        DiskPart(kind="RELEASES", **_SIZES),
        DiskPart(kind="SET_ASIDE_VOLUMES", volume="db", set_aside_id="1-a", **_SIZES),
        DiskPart(kind="SET_ASIDE_VOLUMES", path="/srv/my data/volumes/f1", **_SIZES),
        DiskPart(kind="SET_ASIDE_IMAGES", **_SIZES),
    ],
)

COMMANDS = {
    "df": ["df", "--cell=cell-1"],
    "task-ls": ["task", "ls"],
    "task-show": ["task", "show", "nightly-report"],
    "task-cancel": ["task", "cancel", "nightly-report"],
    "task-run-detached": ["task", "run", "--detach", "--name", "nightly-report", "true"],
    "task-wait": ["task", "wait", "nightly-report"],
    "lrp-ls": ["lrp", "ls"],
    "lrp-ps": ["lrp", "ps", "web"],
    "ps": ["ps", "--all"],
    "lrp-show": ["lrp", "show", "web"],
    "lrp-scale": ["lrp", "scale", "web", "5"],
    "lrp-history": ["lrp", "history", "web"],
    "lrp-restart": ["lrp", "restart", "web", "--detach"],
    "lrp-retire": ["lrp", "retire", "web/0", "--detach"],
    "lrp-rm": ["lrp", "rm", "web", "--detach"],
    "lrp-stop": ["lrp", "stop", "web", "--detach"],
    "task-dispatch": ["task", "dispatch", "nightly"],
    "task-schedule-ls": ["task", "schedule", "ls"],
    "task-schedule-show": ["task", "schedule", "show", "nightly"],
    "task-schedule-pause": ["task", "schedule", "pause", "nightly"],
    "cell-cordon": ["cell", "cordon", "cell-1"],
    "cell-drain": ["cell", "drain", "cell-1", "--detach"],
    "domain-ls": ["domain", "ls"],
    "domain-rules": ["domain", "rules"],
    "domain-set": ["domain", "set", "shop", "--ttl=120s"],
    "domain-show": ["domain", "show", "shop"],
    "registry-ls": ["registry", "ls"],
    "token-ls": ["token", "ls"],
    "route-ls": ["route", "ls"],
    "secret-ls": ["secret", "ls"],
    "secret-show": ["secret", "show", "shop-db"],
    "secret-history": ["secret", "history", "shop-db"],
    "image-ls": ["image", "ls"],
    "image-show": ["image", "show", "nginx:1.27"],
    "plan": ["plan", "web.yaml"],
    "lrp-run-detached": ["lrp", "run", "web", "--detach", "true"],
    "cell-ls": ["cell", "ls"],
    "cell-show": ["cell", "show", "cell-1"],
    "events": ["events", "--from=40"],
    "bbs-status": ["bbs", "status"],
    "status": ["status"],
    "bbs-members": ["bbs", "members"],
    "bbs-remove": ["bbs", "remove", "bbs-2"],
    "bbs-transfer": ["bbs", "transfer"],
    "bbs-rekey": ["bbs", "rekey"],
}


SPEC = """\
kind: lrp
process_guid: web
rootfs: preloaded:busybox
action: {run: {path: /bin/web, args: [--new]}}
instances: 4
environment_variables: {TOKEN: hush}
"""


@pytest.fixture
def answering(cluster: FakeCluster) -> FakeCluster:
    """A cluster with each kind of resource, and a spec file in the working directory."""
    Path("web.yaml").write_text(SPEC)
    task, failed = records.shown(records.a_task()), records.a_task("failed-one")
    failed.failed, failed.exit_status, failed.failure_reason = True, 3, "exited with status 3"
    waiting = records.a_task("waiting-one")
    waiting.MergeFrom(Task(placement_error="2 cells: 2 short of memory", state=Task.PENDING))
    for field in ("cell_id", "placed_cell_id", "attempt", "exit_status_known", "completed_at"):
        waiting.ClearField(field)
    lrp = records.the_lrp()
    cluster.calls = {
        "TaskService/Get": GetTaskReply(task=task),
        "TaskService/Cancel": CancelTaskReply(task=records.a_task()),
        "TaskService/Desire": DesireTaskReply(task=records.a_task()),
        "LrpService/Get": lrp,
        "LrpService/Scale": ScaleLrpReply(desired_lrp=records.an_lrp_row(instances=5)),
        "LrpService/Desire": DesireLrpReply(desired_lrp=records.an_lrp_row()),
        "LrpService/Control": ControlLrpReply(desired_lrp=records.an_lrp_row()),
        "LrpService/Retire": RetireInstanceReply(instance=records.an_instance()),
        "LrpService/Remove": RemoveLrpReply(),
        "LrpService/History": LrpHistoryReply(versions=[records.a_version_of(2)]),
        "TaskScheduleService/Get": GetScheduleReply(schedule=records.a_schedule()),
        "TaskScheduleService/Control": ControlScheduleReply(schedule=records.a_schedule()),
        "TaskScheduleService/Dispatch": DispatchTaskReply(task=records.a_task("nightly-x")),
        "DomainService/List": ListDomainsReply(domains=[records.a_domain()]),
        "DomainService/Upsert": UpsertDomainReply(domain=records.a_domain().domain),
        "DiskService/Measure": MeasureDisksReply(cells=[_DISK]),
        "ImportedImageService/List": ListImportedImagesReply(),
        "ImageService/ListCached": ListCachedImagesReply(
            images=[
                records.a_cached_image("cell-2"),
                records.a_cached_image(
                    "cell-1",
                    ImageUser(instance_guid="i-1", process_guid="web", index=1),
                    ImageUser(task_guid="nightly-report"),
                ),
            ]
        ),
        "MachineService/ListTokens": ListTokensReply(tokens=[records.a_token()]),
        "RegistryService/List": ListLoginsReply(
            logins=[records.a_login("docker.io"), records.a_login()]
        ),
        "SecretService/List": ListSecretsReply(secrets=[records.a_secret()]),
        "SecretService/Get": GetSecretReply(
            versions=[records.a_secret(), records.a_secret(version=1)]
        ),
        "CellService/Control": ControlCellReply(cell=records.a_cell(cordoned=True).cell),
        "CellService/Get": GetCellReply(cell=records.a_cell()),
        "ClusterService/GetBbsStatus": records.a_status(),
        "ClusterService/GetStatus": records.an_overview(),
        "IngressService/Get": GetIngressReply(),
        "ClusterService/GetNetwork": records.a_network(2, policy=_POLICY, problems=[_BLOCKED]),
        "BrainService/Explain": ExplainReply(),
        "ClusterService/RemoveMember": RemoveMemberReply(members_revision=13),
        "ClusterService/TransferLeadership": TransferLeadershipReply(leader_id="bbs-2"),
        "ClusterService/GetVersion": records.a_version(),
        "ClusterService/Rekey": RekeyReply(
            percent=100, active_key="2026-11", key_names=["2026-11"]
        ),
    }
    cluster.streams = {
        "TaskScheduleService/List": [ListSchedulesReply(schedules=[records.a_schedule()])],
        "TaskService/List": [ListTasksReply(tasks=[records.a_task(), failed, waiting])],
        "LrpService/List": [ListLrpsReply(desired_lrps=[records.an_lrp_row()])],
        "LrpService/ListInstances": [ListInstancesReply(actual_lrps=lrp.instances)],
        "CellService/List": [ListCellsReply(cells=[records.a_cell(), records.a_cell("cell-2")])],
    }
    end = records.a_change()
    cluster.watched = [
        WatchReply(rows=[end], rows_end=True, revision=42),
        WatchReply(changes=[end], revision=90),
    ]
    return cluster.with_empty_lists()


@pytest.mark.parametrize("name", sorted(COMMANDS))
def test_json_output_matches_the_golden_file(name: str, answering: FakeCluster, run: Run) -> None:
    result = run(*_with_output(COMMANDS[name], "json"))
    assert (result.status, result.text.count("\n")) == (0, len(result.text.splitlines()))
    for line in result.text.splitlines():
        assert isinstance(json.loads(line), dict)
    result.same_as(f"{name}.json")


@pytest.mark.parametrize("name", sorted(COMMANDS))
@pytest.mark.parametrize("output", ["table", "wide", "yaml", "name"])
def test_human_readable_output_matches_the_golden_file(
    name: str, output: str, answering: FakeCluster, run: Run
) -> None:
    result = run(*_with_output(COMMANDS[name], output))
    assert result.status == 0
    result.same_as(f"{name}.{output}")


def _with_output(command: list[str], output: str) -> list[str]:
    """Insert `-o OUTPUT` after the subcommand, because options must precede a command to run."""
    verb = 1 if command[0] in ("status", "plan") else 3 if command[1] == "schedule" else 2
    return [*command[:verb], "-o", output, *command[verb:]]


def test_version_output_matches_the_golden_file(
    answering: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("diegod.cli.version.__version__", "1.2.3")
    result = run("version", "-o", "json")
    assert (result.status, result.err) == (0, "")
    result.same_as("version.json")


def test_piped_output_is_neither_truncated_nor_coloured(
    cluster: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "20")
    guid = "a" * 128
    cluster.streams = {"TaskService/List": [ListTasksReply(tasks=[records.a_task(guid)])]}
    result = run("task", "ls")
    assert guid in result.text
    assert "\x1b" not in result.text


def test_untrusted_text_cannot_inject_terminal_control_codes(
    cluster: FakeCluster, run: Run
) -> None:
    task = records.a_task(failed=True, failure_reason="\x1b[2J\nboom")
    task.exit_status_known = False
    cluster.streams = {"TaskService/List": [ListTasksReply(tasks=[task])]}
    result = run("task", "ls")
    assert "\x1b" not in result.text
    assert len(result.text.splitlines()) == 2


def test_secrets_are_shown_to_the_reader_of_a_definition_and_never_in_events(
    answering: FakeCluster, run: Run
) -> None:
    assert '"COUNTRY": "no"' in run("task", "show", "-o", "json", "nightly-report").text
    events = run("events", "--from", "40", "-o", "json").text
    assert '"COUNTRY": "(hidden)"' in events
