"""TaskScheduleService on a real member."""

from pathlib import Path

from diegod.internal.v1.command_pb2 import FailTask, FireSchedule, RetrySlot, SkipSlots
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.api.cluster.service import ClusterService
from diegod.v1 import task_pb2 as api
from diegod.v1.cluster_pb2 import GetStatusRequest
from diegod.v1.definition_pb2 import TaskParameter, TaskScheduleDefinition
from diegod.v1.record_pb2 import Task, TaskSchedule
from tests.unit.raftbbs.bbs import ANN, BRAIN, Bbs, a_task, collected, refused, running

PARAMETERS = [
    TaskParameter(name="REGION", required=True),
    TaskParameter(name="DEPTH", default_value="3"),
]


def a_schedule(name: str = "nightly", **fields: object) -> TaskScheduleDefinition:
    task = a_task("", domain="")
    definition = TaskScheduleDefinition(name=name, cron="0 3 * * *", task=task)
    definition.MergeFrom(TaskScheduleDefinition(**fields))  # type: ignore[arg-type]
    return definition


def dispatched(**fields: object) -> TaskScheduleDefinition:
    definition = a_schedule("report", parameters=PARAMETERS, **fields)
    definition.ClearField("cron")
    return definition


async def _desire(
    bbs: Bbs, definition: TaskScheduleDefinition, **more: int
) -> api.DesireScheduleReply:
    request = api.DesireScheduleRequest(definition=definition, **more)  # type: ignore[arg-type]
    return await bbs.schedules.desire(request, ANN)


async def _dispatch(bbs: Bbs, request_id: str = "r1", **fields: object) -> api.DispatchTaskReply:
    request = api.DispatchTaskRequest(name="report", request_id=request_id, **fields)  # type: ignore[arg-type]
    return await bbs.schedules.dispatch(request, ANN)


async def _refusal(bbs: Bbs, **fields: object) -> DomainError:
    return await refused(_dispatch(bbs, **fields))  # type: ignore[arg-type]


async def test_a_schedule_is_stored_with_its_definition_and_defaults(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        reply = await _desire(bbs, a_schedule())
        assert not reply.already_there
        assert (reply.schedule.domain, reply.schedule.time_zone) == ("default", "UTC")
        assert (reply.schedule.late_ms, reply.schedule.task.task_guid) == (60_000, "")
        service = bbs.schedules
        got = (await service.get(api.GetScheduleRequest(name="nightly"), ANN)).schedule
        assert got.definition.task.action.run.path == a_task("").action.run.path
        assert got.definition.task.memory_mb
        assert got.definition.cron == "0 3 * * *"


async def test_plan_after_apply_reports_no_change(tmp_path: Path) -> None:
    """`show` returns the stored definition, so submitting it again changes nothing."""
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, a_schedule())
        service = bbs.schedules
        shown = (await service.get(api.GetScheduleRequest(name="nightly"), ANN)).schedule
        assert (await _desire(bbs, shown.definition)).already_there


async def test_a_concurrent_change_is_not_overwritten(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        first = (await _desire(bbs, a_schedule())).schedule.provenance.revision
        await _desire(bbs, a_schedule(allow_overlap=True), expected_revision=first)
        error = await refused(_desire(bbs, a_schedule(late_ms=5000), expected_revision=first))
        assert error.reason is Reason.RESOURCE_CONFLICT


async def test_all_validation_problems_are_reported_together(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        bad = a_schedule("a b", time_zone="Mars/Base")
        bad.cron, bad.task.rootfs, bad.task.task_guid = "61 * * * *", "nowhere", "t1"
        error = await refused(_desire(bbs, bad))
        assert {problem.path for problem in error.problems} == {
            *("name", "cron", "time_zone", "task.rootfs", "task.task_guid")
        }


async def test_a_schedule_can_be_paused_resumed_and_removed(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, a_schedule())
        service, verb = bbs.schedules, api.ControlScheduleRequest
        for said, paused in ((verb.PAUSE, True), (verb.RESUME, False), (verb.REMOVE, False)):
            request = api.ControlScheduleRequest(name="nightly", verb=said)
            assert (await service.control(request, ANN)).schedule.paused == paused
        error = await refused(service.get(api.GetScheduleRequest(name="nightly"), ANN))
        assert error.reason is Reason.RESOURCE_NOT_FOUND


async def test_the_schedule_list_is_filtered_by_domain_and_paginated(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        for number in range(5):
            await _desire(bbs, a_schedule(f"s{number}", domain="shop" if number else "other"))
        service = bbs.schedules
        request = api.ListSchedulesRequest(domain="shop", page_size=3)
        pages = await collected(service.list(request, ANN))
        assert [[each.name for each in page.schedules] for page in pages] == [
            ["s1", "s2", "s3"],
            ["s4"],
        ]
        rest = api.ListSchedulesRequest(domain="shop", page_token=pages[0].page_token)
        [last] = await collected(service.list(rest, ANN))
        assert [each.name for each in last.schedules] == ["s4"]


async def test_a_scheduled_task_can_be_read_like_any_other(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        row = (await _desire(bbs, a_schedule())).schedule
        slot_ns = (row.created_at.seconds // 60 + 2) * 60 * NS_PER_S
        fire = FireSchedule(name="nightly", row_revision=row.provenance.revision, slot_ns=slot_ns)
        guid = (await bbs.done(BRAIN, fire_schedule=fire)).task_schedule.last_task_guid
        got = (await bbs.tasks.get(api.GetTaskRequest(task_guid=guid), ANN)).task
        assert (got.state, got.schedule_name) == (Task.PENDING, "nightly")
        assert got.definition.task_guid == guid
        assert got.definition.action.run.path == a_task("").action.run.path


async def test_a_dispatched_task_has_its_parameters_and_its_payload(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, dispatched())
        reply = await _dispatch(bbs, parameters={"REGION": "eu"}, payload="{“a”: 1}".encode())
        guid = reply.task.task_guid
        assert guid.startswith("report-dispatched-")
        assert len(guid) == len("report-dispatched-") + 12
        assert reply.task.schedule_name == "report"
        assert not reply.task.HasField("slot")
        got = (await bbs.tasks.get(api.GetTaskRequest(task_guid=guid), ANN)).task
        assert dict(got.definition.environment_variables) == {
            "REGION": "eu",
            "DEPTH": "3",
            "DIEGOD_DISPATCH_PAYLOAD": "{“a”: 1}",
        }


async def test_a_repeated_dispatch_creates_one_task(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, dispatched())
        first = await _dispatch(bbs, parameters={"REGION": "eu"})
        again = await _dispatch(bbs, parameters={"REGION": "eu"})
        assert again.already_there
        assert again.task == first.task
        other = await _dispatch(bbs, "r2", parameters={"REGION": "eu"})
        assert other.task.task_guid != first.task.task_guid


async def test_all_invalid_parameters_are_reported_together(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, dispatched())
        wrong = {"DEPTH": "a\0", "REGIN": "eu"}
        error = await _refusal(bbs, parameters=wrong, payload=b"\xff")
        assert {problem.path for problem in error.problems} == {
            *("parameters.DEPTH", "parameters.REGIN", "parameters.REGION", "payload")
        }
        large = await _refusal(bbs, parameters={"REGION": "eu"}, payload=b"x" * 65_537)
        assert [problem.path for problem in large.problems] == ["payload"]


async def test_a_dispatch_without_a_request_id_or_a_known_schedule_is_rejected(
    tmp_path: Path,
) -> None:
    async with running(tmp_path / "m1") as bbs:
        assert (await _refusal(bbs, request_id="")).reason is Reason.INVALID_REQUEST
        assert (await _refusal(bbs)).reason is Reason.RESOURCE_NOT_FOUND


def in_steps(name: str) -> TaskScheduleDefinition:
    definition = a_schedule(name)
    definition.ClearField("task")
    definition.steps.add(name="fetch", task=a_task("", domain=""))
    definition.steps.add(name="load", task=a_task("", domain="")).task.depends_on.add(task="fetch")
    return definition


async def test_a_schedule_with_steps_is_read_as_it_was_written(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, in_steps("nightly"))
        service = bbs.schedules
        got = (await service.get(api.GetScheduleRequest(name="nightly"), ANN)).schedule.definition
        assert [each.name for each in got.steps] == ["fetch", "load"]
        assert [each.task for each in got.steps[1].task.depends_on] == ["fetch"]
        assert not got.HasField("task")
        assert (await _desire(bbs, in_steps("nightly"))).already_there


async def test_the_steps_of_a_dispatch_wait_for_one_another(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _desire(bbs, in_steps("report"))
        load = (await _dispatch(bbs)).task
        [waits_for] = load.depends_on
        assert load.task_guid.endswith("-load")
        assert waits_for.task == load.task_guid.removesuffix("-load") + "-fetch"
        fetch = api.GetTaskRequest(task_guid=waits_for.task)
        assert (await bbs.tasks.get(fetch, ANN)).task.schedule_name == "report"
        assert (await _dispatch(bbs)).already_there


async def test_the_outcome_of_the_last_slot_is_reported(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        row = (await _desire(bbs, a_schedule())).schedule
        service = bbs.schedules
        assert row.last_outcome == TaskSchedule.UNKNOWN
        slot_ns = (row.created_at.seconds // 60 + 2) * 60 * NS_PER_S
        fire = FireSchedule(name="nightly", row_revision=row.provenance.revision, slot_ns=slot_ns)
        guid = (await bbs.done(BRAIN, fire_schedule=fire)).task_schedule.last_task_guid
        [page] = await collected(service.list(api.ListSchedulesRequest(), ANN))
        assert page.schedules[0].last_outcome == TaskSchedule.UNFINISHED
        await bbs.tasks.cancel(api.CancelTaskRequest(task_guid=guid), ANN)
        told = (await service.get(api.GetScheduleRequest(name="nightly"), ANN)).schedule
        assert told.last_outcome == TaskSchedule.FAILED
        assert told.last_failure.startswith(f"{guid}: ")


async def test_the_status_reports_a_schedule_whose_run_hangs(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        row = (await _desire(bbs, a_schedule())).schedule
        slot_ns = (row.created_at.seconds + 60) * NS_PER_S
        fire = FireSchedule(name="nightly", row_revision=row.provenance.revision, slot_ns=slot_ns)
        revision = (await bbs.done(BRAIN, fire_schedule=fire)).task_schedule.provenance.revision
        service = ClusterService(bbs.handle, lambda _: True)
        assert not (await service.get_status(GetStatusRequest(), ANN)).hung_schedules
        next_day_ns = slot_ns + 86_400 * NS_PER_S
        skip = SkipSlots(name="nightly", row_revision=revision, slot_ns=next_day_ns, count=1)
        await bbs.done(BRAIN, skip_slots=skip)
        assert (await service.get_status(GetStatusRequest(), ANN)).hung_schedules == ["nightly"]


async def test_a_pending_retry_is_reported_without_an_alarm(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        row = (await _desire(bbs, a_schedule(retries=1))).schedule
        service = bbs.schedules
        slot_ns = (row.created_at.seconds // 60 + 2) * 60 * NS_PER_S
        fire = FireSchedule(name="nightly", row_revision=row.provenance.revision, slot_ns=slot_ns)
        row = (await bbs.done(BRAIN, fire_schedule=fire)).task_schedule
        for failing in ([], ["nightly"]):
            # A newly created task has the revision of its schedule.
            fail = FailTask(
                task_guid=row.last_task_guid,
                row_revision=row.provenance.revision,
                failure=Task.CELL_LOST,
            )
            ended = (await bbs.done(BRAIN, fail_task=fail)).task
            told = (await service.get(api.GetScheduleRequest(name="nightly"), ANN)).schedule
            assert told.last_outcome == TaskSchedule.FAILED
            assert told.HasField("next_retry_at") == (not failing)
            status = await ClusterService(bbs.handle, lambda _: True).get_status(
                GetStatusRequest(), ANN
            )
            assert list(status.failing_schedules) == failing
            if not failing:
                assert told.next_retry_at.seconds == ended.completed_at.seconds + 60
                retry = RetrySlot(name="nightly", row_revision=told.provenance.revision)
                row = (await bbs.done(BRAIN, retry_slot=retry)).task_schedule
