"""The agent is killed at each await of a container's lifecycle, and a new agent takes over.

Whatever was in progress, no container starts twice, each one finishes, and nothing is left behind.
"""

import asyncio

import pytest

from diegod.testing.fake_backend import Script
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import ActualLrp, Task
from tests.unit.cellruntime.test_agent import RUN, desire_web, instance
from tests.unit.cellruntime.worlds import OWNER, CellWorld, play

#: Starting takes time, so that a start can be in progress when the agent dies.
JOB_SCRIPT = Script(runs_s=1.0, start_s=0.2)
WEB_SCRIPT = Script(start_s=0.2)


def desire_job(world: CellWorld) -> None:
    world.board.desire_task(
        TaskDefinition(task_guid="job", rootfs="preloaded:busybox", action=RUN, memory_mb=8)
    )


async def is_over(world: CellWorld) -> None:
    await world.until(lambda: world.task().state == Task.COMPLETED)
    await world.until(lambda: not world.disk and not world.host.handles(OWNER))
    await world.until(lambda: not world.agent.machine.containers)


def points_of_a_task() -> int:
    counted: list[int] = []

    async def scenario(world: CellWorld) -> None:
        desire_job(world)
        world.live()
        await is_over(world)
        counted.append(world.points.count)

    play(scenario, JOB_SCRIPT)
    return counted[0]


@pytest.mark.integration
def test_a_task_survives_the_loss_of_its_agent_at_every_await() -> None:
    outcomes: dict[str, int] = {}
    points = points_of_a_task()
    assert points > 30

    for die_at in range(1, points + 1):

        async def scenario(world: CellWorld, die_at: int = die_at) -> None:
            desire_job(world)
            world.live(die_at)
            await world.run_to_death()
            world.live()
            await is_over(world)
            task = world.task()
            assert world.task_starts() <= 1, f"await {die_at}: {world.host.starts}"
            assert task.exit_status_known == (world.task_starts() == 1 and not task.outcome_unknown)
            assert task.exit_status_known or task.outcome_unknown
            kind = "unknown" if task.outcome_unknown else "known"
            outcomes[kind] = outcomes.get(kind, 0) + 1

        play(scenario, JOB_SCRIPT)

    assert sum(outcomes.values()) == points
    assert outcomes["known"] > outcomes.get("unknown", 0)


@pytest.mark.integration
def test_a_task_survives_the_loss_of_two_agents() -> None:
    """The second agent dies while it recovers the state of the first."""
    points = points_of_a_task()
    for die_at in range(points // 3, points, 5):
        for second in range(10, 40, 4):

            async def scenario(world: CellWorld, first: int = die_at, second: int = second) -> None:
                desire_job(world)
                world.live(first)
                await world.run_to_death()
                world.live(second)
                death = asyncio.create_task(world.run_to_death())
                await asyncio.wait([death], timeout=30)
                death.cancel()
                await world.die()
                world.live()
                await is_over(world)
                assert world.task_starts() <= 1, (first, second)

            play(scenario, JOB_SCRIPT)


@pytest.mark.integration
def test_an_instance_survives_the_loss_of_its_agent_at_every_await() -> None:
    """A RUNNING instance keeps its process. An instance in another state may be recreated."""
    for die_at in range(1, 60):

        async def scenario(world: CellWorld, die_at: int = die_at) -> None:
            guid = desire_web(world)
            world.live(die_at)
            death = asyncio.create_task(world.run_to_death())
            await asyncio.wait([death], timeout=30)
            death.cancel()
            await world.die()
            was_running = instance(world, guid).state == ActualLrp.RUNNING
            world.live()
            await world.until(
                lambda: instance(world, guid).state in (ActualLrp.RUNNING, ActualLrp.CRASHED)
            )
            await asyncio.sleep(15)
            assert max(world.host.starts.values()) == 1
            is_running = instance(world, guid).state == ActualLrp.RUNNING
            assert len(world.host.running()) == int(is_running)
            assert is_running or not was_running, f"await {die_at}"

        play(scenario, WEB_SCRIPT)


def test_task_and_instance_rows_are_not_confused() -> None:
    """A task and an LRP may have the same guid."""

    async def scenario(world: CellWorld) -> None:
        desire_job(world)
        world.board.desire_lrp(
            LrpDefinition(process_guid="job", rootfs="preloaded:busybox", action=RUN, memory_mb=8)
        )
        guid = world.board.create_instance("job", 0)
        world.live()
        await world.until(lambda: len(world.host.running()) == 2)
        assert sorted(world.host.starts)[0] == f"l-{guid}"

    play(scenario, Script())
