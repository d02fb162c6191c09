"""The API of replicated volumes: validation, combinations of mounts, lag and visibility."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.volume_replication_pb2 import GetReplicaLagReply
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.auth.other_domains import hide
from diegod.raftbbs.api.auth.request_domains import domains_of
from diegod.raftbbs.api.resources.volume_alarms import volume_alarms
from diegod.raftbbs.api.resources.volume_lag import add_lag
from diegod.raftbbs.api.resources.volumes import VolumeService
from diegod.rpc.methods import method
from diegod.v1 import volume_pb2 as api
from diegod.v1.definition_pb2 import TaskScheduleDefinition, VolumeMount
from diegod.v1.lrp_pb2 import ControlLrpRequest, DesireLrpRequest
from diegod.v1.record_pb2 import Cell, Volume, VolumeReplica
from diegod.v1.task_pb2 import DesireScheduleRequest, DesireTaskRequest
from tests.unit.raftbbs.bbs import ANN, BRAIN, C1, C2, Bbs, a_task, an_lrp, refused, running
from tests.unit.replicated_volumes import failed_over, replicated

KINDS = ("LRP", "task", "schedule")


@pytest.fixture
async def bbs(tmp_path: Path) -> AsyncIterator[Bbs]:
    async with running(tmp_path / "m1") as member:
        for each in (C1, C2):
            cell = Cell(cell_id=each.id, address=each.id, features=[REPLICATED_VOLUMES])
            await member.done(each, register_cell=c.RegisterCell(cell=cell))
        yield member


async def create(bbs: Bbs, **fields: Any) -> Volume:
    request = api.CreateVolumeRequest(name="data", size_mb=9, **fields)
    return (await VolumeService(bbs.handle).create(request, ANN)).volume


async def update(bbs: Bbs, **fields: Any) -> Volume:
    request = api.UpdateVolumeRequest(name="data", **fields)
    return (await VolumeService(bbs.handle).update(request, ANN)).volume


async def desire(bbs: Bbs, kind: str, second: str = "logs", domain: str = "") -> None:
    mounts = [VolumeMount(path="/a", volume="data"), VolumeMount(path="/b", volume=second)]
    fields = {"volume_mounts": mounts, "domain": domain}
    if kind == "LRP":
        await bbs.lrps.desire(DesireLrpRequest(definition=an_lrp(**fields)), ANN)
    elif kind == "task":
        await bbs.tasks.desire(DesireTaskRequest(definition=a_task(**fields)), ANN)
    else:
        schedule = TaskScheduleDefinition(name="s", cron="@daily", task=a_task("", **fields))
        await bbs.schedules.desire(DesireScheduleRequest(definition=schedule), ANN)


async def test_options_outside_the_limits_are_rejected(bbs: Bbs) -> None:
    for call in (create, update):
        for max_loss_ms in (19_999, 2**40):
            error = await refused(call(bbs, replicas=6, max_loss_ms=max_loss_ms))
            assert [each.path for each in error.problems] == ["replicas", "max_loss_ms"]
    assert (await create(bbs, replicas=5, max_loss_ms=20_000)).replicas == 5


@pytest.mark.parametrize("kind", KINDS)
async def test_a_workload_cannot_add_a_second_volume(bbs: Bbs, kind: str) -> None:
    await create(bbs, replicas=2)
    assert (await refused(desire(bbs, kind))).problems[0].path.endswith("volume_mounts")
    await desire(bbs, kind, second="data")


@pytest.mark.parametrize("kind", KINDS)
async def test_a_volume_next_to_another_cannot_get_replicas(bbs: Bbs, kind: str) -> None:
    await desire(bbs, kind)
    assert (await refused(create(bbs, replicas=2))).reason is Reason.RESOURCE_CONFLICT
    await create(bbs)
    assert kind in (await refused(update(bbs, replicas=2))).message


async def test_a_workload_of_another_domain_does_not_block_replicas(bbs: Bbs) -> None:
    await desire(bbs, "LRP", domain="other")
    assert (await create(bbs, replicas=2)).replicas == 2


async def test_a_rollback_cannot_restore_a_second_volume(bbs: Bbs) -> None:
    await desire(bbs, "LRP")
    await desire(bbs, "LRP", second="data")
    await create(bbs, replicas=2)
    request = ControlLrpRequest(process_guid="web", verb=ControlLrpRequest.ROLLBACK, to_version=1)
    assert "replicated volume data" in (await refused(bbs.lrps.control(request, ANN))).message


async def test_a_volume_that_can_fail_over_is_still_in_use(bbs: Bbs) -> None:
    def row() -> dict[str, Any]:
        with bbs.handle.state() as state:
            return {"name": "data", "row_revision": state.volume("data").provenance.revision}

    await create(bbs, replicas=2)
    await desire(bbs, "LRP", second="data")
    await bbs.with_brain()
    await bbs.done(C1, use_volume=c.UseVolume(name="data", work_domain="default", folder_id="f1"))
    await bbs.done(C1, report_primary=c.ReportPrimary(step="ACTIVATE", generation=1, **row()))
    add = c.PlanReplication(step="ADD_REPLICA", target_cell_id="c2", **row())
    await bbs.done(BRAIN, plan_replication=add)
    current = [VolumeReplica(cell_id="c2", state=VolumeReplica.CURRENT)]
    for step in ("REPLICAS", "LOST"):
        await bbs.done(C1, report_primary=c.ReportPrimary(step=step, replicas=current, **row()))
    with bbs.handle.state() as state:
        [alarm] = volume_alarms(state, [state.volume("data")], 0)
    assert alarm.kind == "volume_failing_over"
    removal = api.RemoveVolumeRequest(name="data", accept_loss=True)
    assert "in use" in (await refused(VolumeService(bbs.handle).remove(removal, ANN))).message


class OnlyC1Responds:
    async def call(self, address: str, *_: Any) -> GetReplicaLagReply:
        if address != "c1":
            raise DomainError(Reason.UNAVAILABLE, "no response")
        return GetReplicaLagReply(directories={"f1": api.ReplicationStatus(used_mb=3)})


async def test_only_the_current_primary_reports_lag(bbs: Bbs) -> None:
    statuses = [api.VolumeStatus(volume=each) for each in (replicated(), failed_over(1))]
    await add_lag(bbs.handle, OnlyC1Responds(), statuses)
    assert [[each.used_mb for each in status.replication] for status in statuses] == [[3], []]


async def test_other_domains_see_only_where_the_copies_are(bbs: Bbs) -> None:
    reply = api.ListVolumesReply()
    status = reply.volumes.add(volume=failed_over(1), replication=[{"path": "/pool/live"}])
    replication = status.volume.folders[0].replication
    replication.problem = replication.replicas[0].problem = "cannot read /pool/file"
    with bbs.handle.state() as state:
        hide(reply, ["other"], state)
    assert "/pool" not in str(reply)
    assert [field.name for field, _ in replication.ListFields()] == ["active", "replicas"]


async def test_the_new_methods_belong_to_the_domain_of_the_volume(bbs: Bbs) -> None:
    await create(bbs, domain="shop")
    requests = {
        "Update": api.UpdateVolumeRequest,
        "AcceptLoss": api.AcceptVolumeLossRequest,
        "Discard": api.DiscardSetAsideRequest,
    }
    with bbs.handle.state() as state:
        for name, request in requests.items():
            called = method(f"diegod.v1.VolumeService/{name}")
            assert list(domains_of(state, called, request(name="data"))) == ["shop"]
