"""Fixed records for the replies of a fake cluster."""

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.definitions.features import CELL_FEATURES
from diegod.models.validation.admission import fill_defaults, lrp_row, task_row
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.cluster_pb2 import (
    BbsMember,
    GetBbsStatusReply,
    GetNetworkReply,
    GetStatusReply,
    GetVersionReply,
    LrpShortfall,
    MassLoss,
)
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from diegod.v1.domain_pb2 import DomainStatus, ListDomainsReply
from diegod.v1.image_pb2 import CachedImage, ImageUser
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.machine_pb2 import MachineToken
from diegod.v1.record_pb2 import (
    ActualLrp,
    Cell,
    Change,
    ContainerSubnet,
    DesiredLrp,
    Domain,
    InstanceCounts,
    LrpVersion,
    MappedPort,
    NetInfo,
    NetworkNode,
    Provenance,
    Resources,
    Task,
    TaskSchedule,
)
from diegod.v1.registry_pb2 import RegistryLogin
from diegod.v1.secret_pb2 import Secret
from tests.unit.models.samples import a_full_task, an_lrp

#: 2026-11-22 12:00 UTC
NOW = 1_795_348_800.0


def ago(seconds: float) -> Timestamp:
    return Timestamp(seconds=int(NOW - seconds))


def by(revision: int, who: str, cause: str = "") -> Provenance:
    return Provenance(revision=revision, by=who, cause=cause, request_id=f"r{revision}")


def a_task(guid: str = "nightly-report", **changes: object) -> Task:
    definition = a_full_task()
    definition.task_guid = guid
    row = task_row(definition)
    given = {
        "state": Task.COMPLETED,
        "placed_cell_id": "cell-1",
        "attempt": 40,
        "cell_id": "cell-1",
        "created_at": ago(90),
        "started_at": ago(80),
        "completed_at": ago(60),
        "exit_status_known": True,
        "provenance": by(42, "cell/cell-1", "ended"),
    } | changes
    row.MergeFrom(Task(**given))  # type: ignore[arg-type]
    return row


def shown(task: Task) -> Task:
    """Return the task with its definition, as `Get` does."""
    task.definition.CopyFrom(a_full_task())
    task.definition.task_guid = task.task_guid
    return task


def an_lrp_row(guid: str = "web", instances: int = 3) -> DesiredLrp:
    definition = an_lrp(process_guid=guid, instances=instances)
    definition.ports.add(name="http", container_port=8080)
    definition.check_definition.checks.add().http_check.port = 8080
    definition.routes.http.add(hostname="web.example.com")
    fill_defaults(definition)
    row = lrp_row(definition)
    row.definition_revision = 10
    row.created_at.CopyFrom(ago(7200))
    row.provenance.CopyFrom(by(11, "user/alice", "diegod apply"))
    row.counts.CopyFrom(InstanceCounts(running=max(instances - 1, 0), crashed=1))
    row.definition.CopyFrom(definition)
    return row


def an_instance(index: int = 0, **changes: object) -> ActualLrp:
    given = {
        "process_guid": "web",
        "index": index,
        "domain": "default",
        "instance_guid": f"i{index}",
        "state": ActualLrp.RUNNING,
        "definition_revision": 10,
        "cell_id": "cell-1",
        "zone": "z1",
        "routable": True,
        "since": ago(5),
        "net_info": NetInfo(
            address="10.0.0.1",
            ports=[MappedPort(name="http", container_port=8080, host_port=61_000 + index)],
        ),
        "provenance": by(20 + index, "cell/cell-1"),
    } | changes
    return ActualLrp(**given)  # type: ignore[arg-type]


def the_lrp() -> GetLrpReply:
    crashed = an_instance(
        1, state=ActualLrp.CRASHED, routable=False, crash_count=4, crash_reason="exit 1"
    )
    crashed.ClearField("net_info")
    return GetLrpReply(
        desired_lrp=an_lrp_row(), instances=[an_instance(2), crashed, an_instance(0)], revision=30
    )


def a_cell(cell_id: str = "cell-1", **changes: object) -> CellStatus:
    given = {
        "cell_id": cell_id,
        "zone": "z1",
        "state": Cell.PRESENT,
        "incarnation": 2,
        "address": "10.0.0.1:1801",
        "capacity": Resources(memory_mb=6000, disk_mb=70_000, containers=250),
        "rootfs_providers": ["preloaded:busybox", "dir"],
        "optional_placement_tags": ["ssd"],
        "backend": "runc",
        "isolation": "namespaces, cgroups",
        "since": ago(3600),
        "provenance": by(3, f"cell/{cell_id}"),
    } | changes
    used = Resources(memory_mb=512, disk_mb=1024, containers=4)
    return CellStatus(
        cell=Cell(features=sorted(CELL_FEATURES), **given), used=used, tasks=1, instances=3
    )  # type: ignore[arg-type]


def a_status(leader: str = "bbs-1") -> GetBbsStatusReply:
    return GetBbsStatusReply(
        member_id="bbs-1",
        cluster_id="c0ffee",
        leader_id=leader,
        leader_address="bbs-1:8889" if leader else "",
        term=3,
        commit_index=100,
        applied_index=100,
        log_first_index=1,
        log_last_index=100,
        revision=90,
        epoch=1,
        replicated_time=ago(1),
        members=[
            BbsMember(
                member_id="bbs-2",
                address="bbs-2:8889",
                raft_address="bbs-2:8892",
                learner=True,
                match_index=93,
                store_id="s2",
            ),
            BbsMember(
                member_id="bbs-1",
                address="bbs-1:8889",
                raft_address="bbs-1:8892",
                connected=True,
                match_index=100,
                store_id="s1",
                clock_offset_s=0.25,
            ),
        ],
        store_bytes=5 * 1024**2,
        watches=7,
        clock_offset_s=0.25,
        members_revision=12,
    )


def an_overview() -> GetStatusReply:
    status = a_status()
    status.alarms.append("bbs-2 has 60 MB of free disk and takes no new work below 512 MB")
    return GetStatusReply(
        revision=90,
        tasks={"RUNNING": 2, "COMPLETED": 5},
        instances={"RUNNING": 3, "SUSPECT": 1},
        cells={"PRESENT": 2},
        lrps=2,
        short_lrps=[LrpShortfall(process_guid="web", desired=4, running=3)],
        short_lrps_total=1,
        collected_tasks=17,
        oldest_ended_task=ago(3600),
        bbs=status,
        brain_id="brain-1",
        rollouts=["web"],
        stale_domains=["shop"],
        mass_loss=MassLoss(lost=3, of=4, until=ago(-200), cell_ids=["cell-2", "cell-3", "cell-4"]),
    )


def a_version() -> GetVersionReply:
    return GetVersionReply(
        version="9.9.9",
        api_version="v1",
        store_format=1,
        plugin_interface=1,
        cluster_name="prod",
        cluster_id="c0ffee",
    )


def a_change(revision: int = 42) -> Change:
    task = a_task()
    task.definition.CopyFrom(a_full_task())
    return Change(
        revision=revision,
        at=ago(60),
        verb=Change.CHANGED,
        task=task,
        by="cell/cell-1",
        cause="ended",
    )


def a_schedule() -> TaskSchedule:
    definition = TaskScheduleDefinition(
        name="nightly", cron="30 2 * * *", time_zone="Europe/Berlin", task=a_full_task()
    )
    definition.task.ClearField("task_guid")
    definition.domain = definition.task.domain
    definition.parameters.add(name="REGION", default_value="eu")
    definition.retries, definition.task.retention_ms = 3, 3_600_000
    fill_defaults(definition)
    return TaskSchedule(
        name="nightly",
        domain="shop",
        cron=definition.cron,
        time_zone=definition.time_zone,
        late_ms=60_000,
        parameters=definition.parameters,
        created_at=ago(86_400),
        last_slot=ago(3600),
        last_task_guid="nightly-20261122T110000Z",
        fired=7,
        skipped=1,
        missed=2,
        last_skip_reason="the task before had not ended",
        last_skipped_slot=ago(90_000),
        provenance=by(50, "brain/brain-1", "its slot was due"),
        definition=definition,
        last_outcome=TaskSchedule.FAILED,
        retries=definition.retries,
        retry_backoff_ms=definition.retry_backoff_ms,
        retries_left=2,
        last_retry=1,
        next_retry_at=ago(-90),
    )


def a_domain() -> DomainStatus:
    row = Domain(
        domain="shop", ttl_s=120, fresh_until=ago(-90), provenance=by(8, "user/alice", "domain set")
    )
    return DomainStatus(domain=row, fresh=True, lrps=1, tasks=2)


def a_cached_image(cell_id: str = "cell-1", *users: ImageUser) -> CachedImage:
    return CachedImage(
        cell_id=cell_id,
        image=f"docker://nginx:1.27@sha256:{'4' * 64}",
        names=[f"docker://{name}@sha256:{'4' * 64}" for name in ("nginx:1.27", "nginx:1")],
        digest=f"sha256:{'5' * 64}",
        size_bytes=61_500_000,
        used_at=ago(300),
        used_by=users,
    )


def a_token(token_id: str = "4f1c9a2b00") -> MachineToken:
    return MachineToken(
        token_id=token_id,
        roles=["cell"],
        zone="z2",
        uses=20,
        node_ids=["cell-1", "cell-2"],
        expires_at=ago(-3600),
        since=ago(7200),
        by="user/alice",
    )


def a_login(host: str = "ghcr.io") -> RegistryLogin:
    return RegistryLogin(host=host, user="shop-ci", since=ago(7200), by="user/alice")


def a_secret(name: str = "shop-db", version: int = 2) -> Secret:
    return Secret(
        name=name,
        domain="shop",
        version=version,
        keys=["password", "user"],
        changed_keys=["password"],
        since=ago(7200),
        by="user/alice",
    )


def a_version_of(number: int = 2) -> LrpVersion:
    row = an_lrp_row()
    version = LrpVersion(
        version=number,
        definition_revision=10,
        at=ago(600),
        by="user/alice",
        cause="diegod apply",
        outcome=LrpVersion.FAILED,
        reason="web/0 crashed 3 times",
    )
    version.definition.CopyFrom(row.definition)
    return version


def domains() -> ListDomainsReply:
    """Return a domain that is always fresh, and a stale one that has instances."""
    stale = DomainStatus(
        domain=Domain(domain="shop", ttl_s=60, fresh_until=ago(100)),
        lrps=1,
        would_be_removed=[an_instance(4), an_instance(5)],
    )
    return ListDomainsReply(
        domains=[DomainStatus(domain=Domain(domain="default"), fresh=True, lrps=2), stale]
    )


def a_node(cell_id: str = "cell-1", **changes: object) -> NetworkNode:
    """Return the node of `cell-N`, with host 10.0.0.N and routed subnet 10.48.N.0/24."""
    number = cell_id.rpartition("-")[2]
    subnet = f"10.48.{number}.0/24"
    given = {
        "host": f"10.0.0.{number}",
        "subnets": [ContainerSubnet(backend="runc", subnet=subnet, allotted=subnet)],
        "vxlan_port": 8473,
    } | changes
    return NetworkNode(cell_id=cell_id, **given)  # type: ignore[arg-type]


def a_network(cells: int = 3, **changes: object) -> GetNetworkReply:
    nodes = [a_node(f"cell-{number}") for number in range(1, cells + 1)]
    given = {"nodes": nodes, "cluster_format": 4} | changes
    return GetNetworkReply(**given)  # type: ignore[arg-type]
