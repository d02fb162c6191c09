"""How the requests of users and the brain's command interact on an autoscaled LRP."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import SubmitRequest
from diegod.models.errors import Reason
from diegod.models.lifecycle.autoscaling import AUTOSCALING
from diegod.models.validation.admission import problems
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.internal.ring import RingService
from diegod.raftbbs.api.workloads.domains import DomainService
from diegod.v1 import lrp_pb2 as api
from diegod.v1.definition_pb2 import AutoscalePolicy, LrpDefinition
from diegod.v1.domain_pb2 import UpsertDomainRequest
from tests.unit.raftbbs.bbs import ANN, BRAIN, an_lrp, refused, running


async def desire(bbs, expected=0, memory_mb=64, **policy):
    definition = an_lrp(instances=1)
    definition.memory_mb = memory_mb
    if policy:
        definition.autoscale.CopyFrom(AutoscalePolicy(cpu_percent=70, **policy))
    request = api.DesireLrpRequest(definition=definition, expected_revision=expected)
    return await bbs.lrps.desire(request, ANN)


async def stored(bbs):
    return (await bbs.lrps.get(api.GetLrpRequest(process_guid="web"), ANN)).desired_lrp


async def with_brain(bbs, *features):
    lock = c.AcquireLock(name="brain", brain={"features": features})
    await bbs.member.submit([c.Command(by=str(BRAIN), acquire_lock=lock)])


async def autoscale(bbs, *counts):
    with bbs.handle.state() as state:
        token, revision = state.lock("brain").token, state.desired_lrp("web").provenance.revision
    steps = [c.AutoscaleLrp(process_guid="web", row_revision=revision, instances=n) for n in counts]
    commands = [c.Command(lock_name="brain", lock_token=token, autoscale_lrp=s) for s in steps]
    reply = await RingService(bbs.handle, 10.0, OldNodes(bbs.member, float)).submit(
        SubmitRequest(commands=commands), BRAIN
    )
    return [each.reason for each in reply.outcomes]


async def test_applying_updating_and_rolling_back_retain_the_instance_count(tmp_path):
    async with running(tmp_path / "m1") as bbs:
        await with_brain(bbs, AUTOSCALING)
        first = (await desire(bbs)).desired_lrp
        enabled = (await desire(bbs, min=2, max=9)).desired_lrp
        assert (enabled.instances, enabled.definition_revision) == (2, first.definition_revision)
        assert await autoscale(bbs, 5) == await autoscale(bbs, 7) == [""]
        assert (await desire(bbs, min=2, max=9)).already_there
        stale = await refused(desire(bbs, first.provenance.revision, min=2, max=9))
        assert stale.reason is Reason.RESOURCE_CONFLICT
        updated = await desire(bbs, enabled.provenance.revision, memory_mb=96, min=2, max=9)
        assert (updated.desired_lrp.instances, updated.desired_lrp.version) == (7, 2)
        rollback = api.ControlLrpRequest(process_guid="web", verb="ROLLBACK", to_version=1)
        await bbs.lrps.control(rollback, ANN)
        row = await stored(bbs)
        assert (row.instances, row.definition.autoscale.max, row.definition.memory_mb) == (7, 9, 64)
        assert (await desire(bbs, max=4)).desired_lrp.instances == 4
        disabled = (await desire(bbs)).desired_lrp
        assert (disabled.instances, disabled.definition.HasField("autoscale")) == (1, False)


async def test_bounds_and_quotas_limit_users_and_the_brain(tmp_path):
    async with running(tmp_path / "m1") as bbs:
        await with_brain(bbs, AUTOSCALING)
        await desire(bbs, min=2, max=9)
        for count in (0, 10):
            scale = api.ScaleLrpRequest(process_guid="web", instances=count)
            assert (await refused(bbs.lrps.scale(scale, ANN))).reason is Reason.INVALID_REQUEST
            assert await autoscale(bbs, count) == [Reason.INVALID_REQUEST]
        quota = UpsertDomainRequest(domain="default", quota={"instances": 4})
        await DomainService(bbs.handle).upsert(quota, ANN)
        assert await autoscale(bbs, 5, 4) == [Reason.RESOURCE_EXHAUSTED, ""]
        larger = await refused(desire(bbs, min=5, max=9))
        assert larger.reason is Reason.RESOURCE_EXHAUSTED


@pytest.mark.parametrize(
    ("policy", "fields", "path"),
    [
        ({"cpu_percent": 70}, {}, "autoscale.max"),
        ({"max": 3}, {}, "autoscale"),
        ({"min": 0, "max": 3, "cpu_percent": 70}, {}, "autoscale.min"),
        ({"min": 4, "max": 3, "cpu_percent": 70}, {}, "autoscale.min"),
        ({"max": 3, "cpu_percent": 70}, {"mode": "GLOBAL"}, "autoscale"),
        (
            {"max": 3, "cpu_percent": 50},
            {"container": {"cpu_percent": 50}},
            "autoscale.cpu_percent",
        ),
        ({"max": 3, "requests_per_second": 5}, {}, "autoscale.requests_per_second"),
        (
            {"max": 3, "requests_per_second": float("nan")},
            {"ports": [{"container_port": 80}]},
            "autoscale.requests_per_second",
        ),
    ],
)
def test_a_policy_that_cannot_work_is_rejected(policy, fields, path):
    lrp = LrpDefinition(process_guid="web", rootfs="docker://shop", autoscale=policy, **fields)
    assert [each.path for each in problems(lrp)] == [path]
