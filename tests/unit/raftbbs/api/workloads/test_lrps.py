"""LrpService on a real member."""

import asyncio
from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import (
    ClaimInstance,
    Command,
    CreateInstance,
    DesireLrp,
    PlaceInstance,
    StartInstance,
)
from diegod.models.errors import Reason
from diegod.models.validation import admission
from diegod.raftbbs.api.member_handle import PAGE_BYTES_MAX
from diegod.v1 import lrp_pb2 as api
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.raftbbs.bbs import ANN, BRAIN, C1, Bbs, an_lrp, collected, refused, running


def _desire(instances: int = 1, expected: int = 0, **fields: str) -> api.DesireLrpRequest:
    definition = an_lrp(instances=instances, **fields)
    return api.DesireLrpRequest(definition=definition, expected_revision=expected)


async def _create(bbs: Bbs, indexes: range) -> list[ActualLrp]:
    with bbs.handle.state() as state:
        desired, lock = state.desired_lrp("web"), state.lock("brain")
    assert desired is not None
    assert lock is not None
    commands = [
        Command(
            by=str(BRAIN),
            lock_name="brain",
            lock_token=lock.token,
            create_instance=CreateInstance(
                process_guid="web", index=index, desired_revision=desired.provenance.revision
            ),
        )
        for index in indexes
    ]
    outcomes = await bbs.member.submit(commands)
    assert not [outcome.message for outcome in outcomes if outcome.reason]
    return [outcome.actual_lrp for outcome in outcomes]


async def _claim(bbs: Bbs, row: ActualLrp) -> None:
    place = PlaceInstance(
        instance_guid=row.instance_guid,
        row_revision=row.provenance.revision,
        cell_id="c1",
        cell_incarnation=1,
    )
    await bbs.done(BRAIN, place_instance=place)
    await bbs.done(C1, claim_instance=ClaimInstance(instance_guid=row.instance_guid))


async def test_a_desired_lrp_is_stored_with_its_definition(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        reply = await service.desire(_desire(3, annotation="hello"), ANN)
        assert not reply.already_there
        assert (await service.desire(_desire(3, annotation="hello"), ANN)).already_there
        got = await service.get(api.GetLrpRequest(process_guid="web"), ANN)
        assert got.desired_lrp.definition.annotation == "hello"
        assert got.desired_lrp.definition.instances == 3
        assert got.revision == reply.desired_lrp.provenance.revision


async def test_an_update_changes_the_definition_revision_but_scaling_does_not(
    tmp_path: Path,
) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        first = (await service.desire(_desire(1), ANN)).desired_lrp
        scale = api.ScaleLrpRequest(process_guid="web", instances=5)
        scaled = (await service.scale(scale, ANN)).desired_lrp
        assert scaled.instances == 5
        assert scaled.definition_revision == first.definition_revision
        also = (await service.desire(_desire(2), ANN)).desired_lrp
        assert also.definition_revision == first.definition_revision
        new = (await service.desire(_desire(2, rootfs="dir:/new"), ANN)).desired_lrp
        assert new.definition_revision == new.provenance.revision


async def test_a_request_with_the_wrong_expected_revision_is_rejected(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        await service.desire(_desire(1), ANN)
        for call in (
            service.desire(_desire(2, expected=99), ANN),
            service.scale(
                api.ScaleLrpRequest(process_guid="web", instances=2, expected_revision=99), ANN
            ),
        ):
            assert (await refused(call)).reason is Reason.RESOURCE_CONFLICT
        too_many = api.ScaleLrpRequest(process_guid="web", instances=10_001)
        assert (await refused(service.scale(too_many, ANN))).reason is Reason.INVALID_REQUEST


async def test_an_unknown_lrp_is_not_found(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        for call in (
            service.get(api.GetLrpRequest(process_guid="web"), ANN),
            service.scale(api.ScaleLrpRequest(process_guid="web", instances=1), ANN),
            service.remove(api.RemoveLrpRequest(process_guid="web"), ANN),
        ):
            assert (await refused(call)).reason is Reason.RESOURCE_NOT_FOUND


async def test_instances_are_counted_and_listed(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        service = bbs.lrps
        await service.desire(_desire(3, domain="shop"), ANN)
        rows = await _create(bbs, range(3))
        await _claim(bbs, rows[1])
        (listed,) = await collected(service.list(api.ListLrpsRequest(domain="shop"), ANN))
        counts = listed.desired_lrps[0].counts
        assert (counts.unclaimed, counts.claimed) == (2, 1)
        (none,) = await collected(service.list(api.ListLrpsRequest(domain="other"), ANN))
        assert not none.desired_lrps

        async def indexes(**request: object) -> list[int]:
            listing = service.list_instances(api.ListInstancesRequest(**request), ANN)  # type: ignore[arg-type]
            return [row.index for reply in await collected(listing) for row in reply.actual_lrps]

        assert await indexes(process_guid="web") == [0, 1, 2]
        assert await indexes(cell_id="c1") == [1]
        assert await indexes(domain="other") == []
        assert await indexes(process_guid="other") == []


async def test_a_removed_lrp_leaves_its_instances_to_convergence(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        service = bbs.lrps
        await service.desire(_desire(1), ANN)
        await _create(bbs, range(1))
        removed = await service.remove(api.RemoveLrpRequest(process_guid="web"), ANN)
        assert removed.revision == bbs.member.counters().revision
        (listed,) = await collected(service.list_instances(api.ListInstancesRequest(), ANN))
        assert len(listed.actual_lrps) == 1


@pytest.mark.integration
async def test_creating_the_largest_lrp_does_not_stall_the_member(tmp_path: Path) -> None:
    """Creating an instance checks only for other instances with the same index."""
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        service = bbs.lrps
        await service.desire(_desire(10_000), ANN)
        async with asyncio.timeout(20):  # scanning all instances took over a minute
            for first in range(0, 10_000, 5_000):
                await _create(bbs, range(first, first + 5_000))
        got = await service.get(api.GetLrpRequest(process_guid="web"), ANN)
        assert got.desired_lrp.counts.unclaimed == 10_000
        assert got.ByteSize() < 4 << 20


def _control(verb: api.ControlLrpRequest.Verb.ValueType, **fields: int) -> api.ControlLrpRequest:
    return api.ControlLrpRequest(process_guid="web", verb=verb, request_id="", **fields)


async def test_an_lrp_can_be_stopped_started_and_restarted(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        await service.desire(_desire(2), ANN)
        stop = _control(api.ControlLrpRequest.STOP)
        assert (await service.control(stop, ANN)).desired_lrp.stopped
        assert (await service.control(stop, ANN)).unchanged
        await service.control(_control(api.ControlLrpRequest.START), ANN)
        restarted = await service.control(_control(api.ControlLrpRequest.RESTART), ANN)
        assert restarted.desired_lrp.version == 2


async def test_all_problems_of_a_control_request_are_reported_together(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        error = await refused(service.control(_control(99, to_version=3), ANN))  # type: ignore[arg-type]
        assert [problem.path for problem in error.problems] == ["verb", "to_version"]
        assert "must be one of STOP, START, RESTART" in error.message


async def test_the_history_lists_every_definition_newest_first(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        for rootfs in ("dir:/one", "dir:/two"):
            await service.desire(_desire(2, rootfs=rootfs), ANN)
        await service.scale(api.ScaleLrpRequest(process_guid="web", instances=5), ANN)
        history = await service.history(api.LrpHistoryRequest(process_guid="web"), ANN)
        said = [(each.version, each.definition.rootfs) for each in history.versions]
        assert said == [(2, "dir:/two"), (1, "dir:/one")]
        assert {each.definition.instances for each in history.versions} == {5}
        assert history.revision == history.versions[0].definition_revision + 1
        nobody = service.history(api.LrpHistoryRequest(process_guid="nobody"), ANN)
        assert (await refused(nobody)).reason is Reason.RESOURCE_NOT_FOUND


async def test_a_history_of_huge_definitions_is_paginated(tmp_path: Path) -> None:
    """Most gRPC clients accept messages of up to 4 MiB."""
    async with running(tmp_path / "m1") as bbs:
        for version in range(12):
            desired = _desire(1, rootfs=f"dir:/{version}")
            for name in ("A", "B"):
                desired.definition.environment_variables[name] = "x" * 120_000
            await bbs.lrps.desire(desired, ANN)
        request, seen = api.LrpHistoryRequest(process_guid="web"), list[list[int]]()
        while not seen or request.page_token:
            reply = await bbs.lrps.history(request, ANN)
            assert reply.ByteSize() < PAGE_BYTES_MAX + 1000
            seen.append([each.version for each in reply.versions])
            request.page_token = reply.page_token
        assert len(seen) == 2
        assert [number for page in seen for number in page] == list(range(12, 0, -1))


async def test_resubmitting_a_returned_definition_creates_no_version(tmp_path: Path) -> None:
    """The LRP uses every feature that has a default, and is also checked after scaling."""
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        await service.desire(_desire(2, update={"canaries": 2}), ANN)  # type: ignore[arg-type]
        await service.scale(api.ScaleLrpRequest(process_guid="web", instances=1), ANN)
        shown = (await service.get(api.GetLrpRequest(process_guid="web"), ANN)).desired_lrp
        assert shown.definition.update.progress_deadline_ms == 600_000
        again = await service.desire(api.DesireLrpRequest(definition=shown.definition), ANN)
        assert again.already_there


async def test_a_definition_from_a_release_with_fewer_defaults_is_treated_as_unchanged(
    tmp_path: Path,
) -> None:
    """A default that was added after the definition was stored must not trigger a rollout."""
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        admitted = an_lrp(instances=2)
        admission.fill_defaults(admitted)
        row = admission.lrp_row(admitted)
        admitted.ClearField("instances")
        admitted.ClearField("update")
        closed = admitted.SerializeToString(deterministic=True)
        await bbs.done(ANN, desire_lrp=DesireLrp(desired_lrp=row, definition=closed))
        assert (await service.desire(_desire(2), ANN)).already_there
        other = await service.desire(_desire(2, memory_mb=256), ANN)
        assert not other.already_there
        assert other.desired_lrp.version == 2


async def test_a_change_that_does_not_affect_containers_creates_no_version(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        first = (await bbs.lrps.desire(_desire(2), ANN)).desired_lrp
        noted = {"annotation": "ours", "update": {"max_in_flight": 2}}
        row = (await bbs.lrps.desire(_desire(2, **noted), ANN)).desired_lrp  # type: ignore[arg-type]
        assert (row.version, row.definition_revision) == (1, first.definition_revision)
        assert (row.definition.annotation, row.update.max_in_flight) == ("ours", 2)
        assert row.definition.update == row.update
        assert (await bbs.lrps.desire(_desire(2, **noted), ANN)).already_there  # type: ignore[arg-type]


async def test_a_retired_instance_is_counted_separately_while_it_evacuates(
    tmp_path: Path,
) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        service = bbs.lrps
        await service.desire(_desire(1), ANN)
        (row,) = await _create(bbs, range(1))
        await _claim(bbs, row)
        await bbs.done(C1, start_instance=StartInstance(instance_guid=row.instance_guid))
        retire = api.RetireInstanceRequest(process_guid="web", index=0, request_id="r1")
        retired = (await service.retire(retire, ANN)).instance
        assert retired.presence == ActualLrp.EVACUATING
        assert (await service.retire(retire, ANN)).instance == retired
        got = await service.get(api.GetLrpRequest(process_guid="web"), ANN)
        assert (got.desired_lrp.counts.evacuating, got.desired_lrp.counts.running) == (1, 0)
        missing = api.RetireInstanceRequest(process_guid="web", index=7)
        assert (await refused(service.retire(missing, ANN))).reason is Reason.RESOURCE_NOT_FOUND


async def test_desire_returns_the_stored_lrp(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = bbs.lrps
        reply = await service.desire(api.DesireLrpRequest(definition=an_lrp(instances=3)), ANN)
        stored = await service.get(api.GetLrpRequest(process_guid="web"), ANN)
        assert reply.desired_lrp.definition == stored.desired_lrp.definition
        assert reply.desired_lrp.definition.instances == 3
