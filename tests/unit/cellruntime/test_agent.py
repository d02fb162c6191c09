"""The agent in a simulated environment, in normal operation and when the BBS is unavailable."""

import asyncio
from collections.abc import Callable

import pytest

from diegod.contracts.backend import BackendError, ContainerSpec, ProgramNotFound
from diegod.testing.fake_backend import Script
from diegod.v1.definition_pb2 import (
    Action,
    Check,
    CheckDefinition,
    LrpDefinition,
    PortMapping,
    RunAction,
    TaskDefinition,
    TcpCheck,
)
from diegod.v1.record_pb2 import ActualLrp, Cell, Task
from tests.unit.cellruntime.worlds import ME, OWNER, CellWorld, PointedBackend, play

RUN = Action(run=RunAction(path="/bin/job"))
JOB = TaskDefinition(task_guid="job", rootfs="preloaded:busybox", action=RUN, memory_mb=8)
WEB = LrpDefinition(
    process_guid="web",
    rootfs="preloaded:busybox",
    action=RUN,
    memory_mb=8,
    ports=[PortMapping(name="http", container_port=8080)],
    check_definition=CheckDefinition(checks=[Check(tcp_check=TcpCheck(port=8080))]),
    start_timeout_ms=10_000,
)
ENDS = Script(runs_s=1.0, status=3)


def desire_web(world: CellWorld) -> str:
    world.board.desire_lrp(WEB)
    return world.board.create_instance("web", 0)


def instance(world: CellWorld, guid: str) -> ActualLrp:
    row = world.board.rows["actual_lrp", guid]
    assert isinstance(row, ActualLrp)
    return row


async def running_web(world: CellWorld) -> str:
    guid = desire_web(world)
    world.live()
    await world.until(lambda: instance(world, guid).state == ActualLrp.RUNNING)
    return guid


def test_a_task_runs_once_and_its_outcome_is_reported() -> None:
    async def scenario(world: CellWorld) -> None:
        world.board.desire_task(JOB)
        world.live()
        await world.until(lambda: world.task().state == Task.COMPLETED)
        assert (world.task().exit_status, world.task().failed) == (3, True)
        assert world.task_starts() == 1
        await world.until(lambda: not world.agent.machine.containers)
        assert not world.disk
        assert not world.host.handles(OWNER)

    play(scenario, ENDS)


def test_a_cell_registers_with_its_rootfs_providers_and_isolation() -> None:
    async def scenario(world: CellWorld) -> None:
        world.live()
        await world.agent.registered()
        cell = world.board.rows["cell", ME]
        assert list(cell.rootfs_providers) == ["preloaded:busybox", "dir"]
        assert cell.isolation == "fake: nothing runs"
        await world.until(lambda: world.agent.status().lease_held)

    play(scenario)


def test_an_instance_is_running_with_its_port_when_it_is_healthy() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        row = instance(world, guid)
        assert row.routable
        assert (row.net_info.address, row.net_info.instance_address) == ("10.0.0.1", "10.0.0.1")
        (port,) = row.net_info.ports
        assert (port.name, port.container_port, port.host_port) == ("http", 8080, 61000)

    play(scenario)


def test_an_unhealthy_instance_is_reported_and_runs_until_the_brain_stops_it() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        world.check.problem = "connection refused on port 8080"
        await world.until(lambda: instance(world, guid).unhealthy_reason != "")
        assert instance(world, guid).unhealthy_reason == "connection refused on port 8080"
        assert world.host.running() == [f"l-{guid}"]
        world.board.retire_instance(guid)
        await world.until(lambda: instance(world, guid).state == ActualLrp.CRASHED)
        reason = "became unhealthy: connection refused on port 8080"
        assert instance(world, guid).crash_reason == reason
        assert not world.host.running()

    play(scenario)


def test_an_unavailable_check_type_crashes_the_instance_without_waiting() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = desire_web(world)
        world.live(checks={})
        await world.until(lambda: instance(world, guid).state == ActualLrp.CRASHED)
        reason = 'cannot become healthy: health check type "tcp" is not available on this cell'
        assert instance(world, guid).crash_reason == reason

    play(scenario)


def test_a_retired_instance_is_stopped_and_removed() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        world.board.scale("web", 0)
        world.board.retire_instance(guid)
        await world.until(lambda: ("actual_lrp", guid) not in world.board.rows)
        assert not world.host.running()

    play(scenario, Script(term_status=None))  # it has to be killed


def test_a_cancelled_task_is_stopped() -> None:
    async def scenario(world: CellWorld) -> None:
        world.board.desire_task(JOB)
        world.live()
        await world.until(lambda: bool(world.host.running()))
        world.board.do("user/a", cancel_task={"task_guid": "job"})
        await world.until(lambda: not world.agent.machine.containers)
        assert world.task().failure_reason == "task was cancelled"
        assert not world.host.running()

    play(scenario)


@pytest.mark.parametrize(
    "command", ["start_task", "complete_task", "claim_instance", "start_instance"]
)
def test_a_lost_reply_does_not_change_the_outcome(command: str) -> None:
    async def scenario(world: CellWorld) -> None:
        world.board.desire_task(JOB)
        guid = desire_web(world)
        world.live()
        world.bbs.lost_answers.append(command)
        await world.until(lambda: any("start_instance" in call for call in world.bbs.calls))
        await world.until(lambda: not world.bbs.lost_answers)
        await world.until(lambda: world.task().state == Task.COMPLETED)
        assert max(world.host.starts.values()) == 1
        assert world.task().exit_status_known
        assert instance(world, guid).crash_count <= 1  # it exits on its own, like the task

    play(scenario, Script(runs_s=5.0))


def test_queued_commands_are_sent_in_one_call() -> None:
    async def scenario(world: CellWorld) -> None:
        for n in range(10):
            job = TaskDefinition()
            job.CopyFrom(JOB)
            job.task_guid = f"job-{n}"
            world.board.desire_task(job)
        world.live()
        await world.until(lambda: world.task_starts() == 10)
        assert max(call.count("start_task") for call in world.bbs.calls) >= 5

    play(scenario)


@pytest.mark.integration
def test_a_disconnected_cell_keeps_its_containers_and_registers_again() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        world.bbs.cut = True
        await asyncio.sleep(300)
        assert not world.agent.status().lease_held
        assert len(world.host.running()) == 1
        incarnation = world.agent.status().incarnation
        world.board.do("bbs/bbs-1", expire_cell={"cell_id": ME, "incarnation": incarnation})
        world.bbs.cut = False
        await world.until(lambda: world.agent.status().incarnation == 2)
        await world.until(lambda: world.agent.status().lease_held)
        assert instance(world, guid).state == ActualLrp.RUNNING
        assert max(world.host.starts.values()) == 1

    play(scenario)


def test_a_short_lease_is_renewed_more_often() -> None:
    async def scenario(world: CellWorld) -> None:
        agent = world.live()
        world.bbs.ttl_ms = 1_000
        await world.until(lambda: agent.status().lease_held)
        for _ in range(200):
            await asyncio.sleep(0.1)
            assert agent.status().lease_held

    play(scenario)


def test_a_grant_from_before_a_suspend_is_not_used() -> None:
    """The machine sleeps for an hour while the container is being created."""

    async def scenario(world: CellWorld) -> None:
        world.board.desire_task(JOB)
        world.create_s = 0.5
        world.live()
        await world.until(lambda: world.task().state == Task.RUNNING)
        world.bbs.cut = True
        world.clock.suspended_s += 3600
        await asyncio.sleep(1)
        assert world.task_starts() == 0
        world.bbs.cut = False
        await world.until(lambda: world.task().state == Task.PENDING)
        assert (
            world.task().rejection_reason
            == "not started: the cell's lease expired before it could start the task"
        )
        assert world.task_starts() == 0

    play(scenario)


def test_a_host_that_can_not_run_containers_is_not_registered() -> None:
    async def scenario(world: CellWorld) -> None:
        world.host._script_for = lambda spec: Script(refuse_start="operation not permitted")
        world.live()
        assert world._running is not None
        with pytest.raises(BackendError) as error:
            await world._running
        assert str(error.value) == (
            "cell cell-1 cannot run containers: operation not permitted "
            "(while starting a test container)"
        )
        assert ("cell", ME) not in world.board.rows
        assert not world.host.handles(OWNER)

    play(scenario)


def test_a_single_binary_rootfs_does_not_prevent_registration() -> None:
    """This root file system lacks `true`, which the trial container runs."""

    async def scenario(world: CellWorld) -> None:
        tried = list[str]()

        def script(spec: ContainerSpec) -> Script:
            tried.append(spec.rootfs)
            if spec.rootfs == "dir:/":
                return Script(runs_s=0.0)
            return Script(refuse_start="true can't be run", refusal=ProgramNotFound)

        world.host._script_for = script
        world.live()
        await world.until(lambda: ("cell", ME) in world.board.rows)
        assert tried[0].startswith("preloaded:")

    play(scenario)


def test_containers_survive_an_agent_stop_and_are_adopted_by_the_next() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        revision = instance(world, guid).provenance.revision
        await world.agent.stop()
        assert len(world.host.running()) == 1
        world.live()
        await world.until(lambda: world.agent.status().incarnation == 2)
        await asyncio.sleep(60)
        assert instance(world, guid).provenance.revision == revision
        assert max(world.host.starts.values()) == 1

    play(scenario)


def test_an_exit_while_the_agent_was_down_is_reported_as_a_crash() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        await world.die()
        world.host.crash(f"l-{guid}", 7)
        world.live()
        await world.until(lambda: instance(world, guid).state == ActualLrp.CRASHED)
        assert instance(world, guid).crash_reason == "exited with status 7; last output: boom"
        assert instance(world, guid).crash_summary == "exited with status 7"

    play(scenario)


def test_after_a_reboot_a_tasks_outcome_is_unknown_and_an_instance_has_crashed() -> None:
    async def scenario(world: CellWorld) -> None:
        world.board.desire_task(JOB)
        guid = await running_web(world)
        await world.until(lambda: len(world.host.running()) == 2)
        await world.die()
        world.host.reboot()
        world.live()
        await world.until(lambda: world.task().state == Task.COMPLETED)
        await world.until(lambda: instance(world, guid).state == ActualLrp.CRASHED)
        assert world.task().outcome_unknown
        assert max(world.host.starts.values()) == 1

    play(scenario)


def test_remove_all_leaves_nothing() -> None:
    async def scenario(world: CellWorld) -> None:
        await running_web(world)
        await world.agent.remove_all()
        assert not world.host.running()
        assert not world.disk
        assert not world.host.handles(OWNER)

    play(scenario)


def test_status_names_every_container() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        status = world.agent.status()
        (container,) = status.containers
        assert (container.handle, container.state, container.host_ports) == (
            f"l-{guid}",
            "running",
            (61000,),
        )
        assert (status.used.memory_mb, status.used.containers) == (8, 1)
        assert isinstance(world.board.rows["cell", ME], Cell)

    play(scenario)


def test_a_host_repair_appears_as_a_notice_in_the_cells_row(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def repair(backend: PointedBackend, tell: Callable[[str], None]) -> None:
        await asyncio.sleep(5)
        tell("the packet filter was gone: made again")
        await asyncio.Event().wait()

    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        await world.until(lambda: bool(world.board.rows["cell", ME].notices))
        (notice,) = world.board.rows["cell", ME].notices
        assert notice.what == "the packet filter was gone: made again"
        await world.until(lambda: world.agent.status().lease_held)
        assert instance(world, guid).state == ActualLrp.RUNNING

    monkeypatch.setattr(PointedBackend, "repair_host", repair, raising=False)
    play(scenario)


def test_a_host_shutdown_is_reported_before_the_agent_exits() -> None:
    async def scenario(world: CellWorld) -> None:
        guid = await running_web(world)
        world.board.desire_task(JOB)
        await world.until(lambda: world.task_starts() == 1)
        await world.agent.stop_for_shutdown()
        assert world.host.running() == []
        assert (world.task().failure, world.task().outcome_unknown) == (Task.HOST_SHUT_DOWN, True)
        [again] = [row for row in world.board.rows.values() if isinstance(row, ActualLrp)]
        assert (again.instance_guid != guid, again.crash_count) == (True, 0)
        await world.agent.stop()

    play(scenario, Script(term_s=2.0, term_status=5))


def test_the_next_agent_reports_a_shutdown_if_the_bbs_was_unavailable() -> None:
    async def scenario(world: CellWorld) -> None:
        world.board.desire_task(JOB)
        world.live()
        await world.until(lambda: world.task_starts() == 1)
        world.bbs.cut = True
        await world.agent.stop_for_shutdown()
        await world.agent.stop()
        assert world.task().state == Task.RUNNING
        world.live()
        await world.until(lambda: world.task().state == Task.COMPLETED)
        assert (world.task().failure, world.task().exit_status_known) == (
            Task.HOST_SHUT_DOWN,
            False,
        )

    play(scenario, Script(term_s=2.0, term_status=5))
