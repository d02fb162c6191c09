"""Scripted fault scenarios for a replicated volume. The seed selects a scenario and its timing."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from diegod.internal.v1.ring_pb2 import SubmitRequest
from diegod.models.limits import SET_ASIDE_MAX
from diegod.models.replication.timing import BBS_LEASE_EXTRA_S
from diegod.v1.record_pb2 import VolumeReplica
from tests.sim.replication.cell import PoolCell
from tests.sim.replication.cluster import Story, VolumeCluster, run_story
from tests.sim.simulation import Report

STORIES: dict[str, Story] = {}


def simulate(seed: int, *, verbose: bool = False) -> Report:
    return run_story(list(STORIES.values())[seed % len(STORIES)], seed, verbose)


def _story(story: Story) -> Story:
    STORIES[story.__name__] = story
    return story


@contextmanager
def _uninterrupted(ring: VolumeCluster) -> Iterator[None]:
    writers = ring.primary.writers()
    yield
    ring.require("the writer was never stopped", ring.primary.writers() == writers)


async def _expect_writer(ring: VolumeCluster, *cells: PoolCell) -> None:
    names = " or ".join(each.name for each in cells)
    await ring.expect(f"db runs on {names}", lambda: any(each.writers() for each in cells))


async def _expect_wait_for_operator(ring: VolumeCluster) -> None:
    old = ring.primary
    await ring.expect("an offer", lambda: any(r.HasField("offer") for r in ring.state.replicas))
    await asyncio.sleep(3)
    ring.require("the failover waits", ring.primary is old)


async def _restart_agent(cell: PoolCell, down_s: float = 0.5) -> None:
    cell.kill()
    await asyncio.sleep(down_s)
    cell.start()


# Failovers.


@_story
async def power_cut(ring: VolumeCluster) -> None:
    await ring.deploy()
    old, [replica] = ring.primary, ring.replicas
    await asyncio.sleep(ring.chance("story").uniform(0.0, 3.0))
    old.cut_power()
    await _expect_writer(ring, replica)
    await ring.expect("a new replica replaces the old primary", lambda: old not in ring.replicas)


@_story
async def frozen_agent_with_a_task(ring: VolumeCluster) -> None:
    await ring.deploy()
    await ring.run_task(300)
    await ring.expect("the task writes", lambda: len(ring.primary.writers()) == 2)
    ring.primary.process.pause()
    await _expect_writer(ring, *ring.replicas)
    ring.require("the fence has killed both writers", ring.counts["writers fenced"] == 2)
    ring.end_faults()
    await ring.expect_healthy()
    ring.require("the last writes are set aside", ring.checks.volume.set_aside)
    await ring.discard()


@_story
async def primary_reaches_only_its_replica(ring: VolumeCluster) -> None:
    await ring.deploy()
    ring.disconnect(ring.primary, ring.members)
    await _expect_writer(ring, *ring.replicas)


@_story
async def replica_restarts_after_a_grant(ring: VolumeCluster) -> None:
    await ring.deploy()
    [replica] = ring.replicas
    ring.disconnect(ring.primary, ring.members)
    await ring.expect("a failover starts", lambda: ring.state.HasField("failover"))
    ring.disconnect(ring.primary, [replica])
    await _restart_agent(replica)
    await _expect_writer(ring, replica)


@_story
async def primary_and_one_replica_are_isolated(ring: VolumeCluster) -> None:
    await ring.deploy(copies=3, cells=5)
    near, far = ring.replicas
    for cell in (ring.primary, near):
        ring.disconnect(cell, [*ring.members, far])
    await _expect_writer(ring, far)


@_story
async def newest_replica_offers_last(ring: VolumeCluster) -> None:
    await ring.deploy(copies=3)
    older, newer = ring.replicas
    ring.disconnect(ring.primary, [older])
    await asyncio.sleep(7)
    ring.primary.cut_power()
    await asyncio.sleep(4)
    await _restart_agent(newer)
    await _expect_writer(ring, newer)


@_story
async def newest_replica_is_absent(ring: VolumeCluster) -> None:
    await ring.deploy(copies=3, cells=5)
    older, newer = ring.replicas
    ring.disconnect(ring.primary, [older])
    await asyncio.sleep(7)
    ring.primary.replace_disk()
    newer.cut_power()
    await _expect_writer(ring, older)
    newer.power_on()
    await ring.expect("its newer snapshot is set aside", lambda: ring.checks.volume.set_aside)


@_story
async def primary_returns_with_an_empty_disk(ring: VolumeCluster) -> None:
    await ring.deploy()
    ring.primary.replace_disk()
    ring.primary.power_on()
    await _expect_writer(ring, *ring.replicas)


async def _return_after_replacement(ring: VolumeCluster, lose: Callable[[PoolCell], None]) -> None:
    await ring.deploy()
    [replaced] = ring.replicas
    replaced.cut_power()
    await ring.expect("the replica is replaced", lambda: replaced not in ring.replicas)
    lose(ring.primary)
    for cell in ring.replicas:
        cell.cut_power()
    await asyncio.sleep(15)
    replaced.power_on()
    await asyncio.sleep(8)
    ring.require("it retains its data", any(c.snapshots for c in replaced.pool.copies.values()))


@_story
async def replaced_replica_has_the_last_copy(ring: VolumeCluster) -> None:
    await _return_after_replacement(ring, PoolCell.cut_power)


@_story
async def replaced_replica_reaches_a_lost_primary(ring: VolumeCluster) -> None:
    """The primary confirms that it has the replica's data, but may never rejoin the cluster."""
    await _return_after_replacement(ring, lambda primary: ring.disconnect(primary, ring.members))


@_story
async def pool_becomes_read_only(ring: VolumeCluster) -> None:
    await ring.deploy()
    ring.primary.pool.is_read_only = True
    await _expect_writer(ring, *ring.replicas)


# Losses above the limit.


async def _let_replica_lag(ring: VolumeCluster) -> PoolCell:
    ring.disconnect(ring.primary, ring.replicas)
    with _uninterrupted(ring):
        await asyncio.sleep(40)
    ring.require("the lag is reported", ring.state.replicas[0].state == VolumeReplica.LAGGING)
    return ring.replicas[0]


@_story
async def operator_accepts_the_loss(ring: VolumeCluster) -> None:
    """Only the BBS's lease delays the offer, because the replica's has long expired."""
    await ring.deploy(cells=2)
    replica = await _let_replica_lag(ring)
    leases, agent = ring.primary.fence.leases, ring.primary.agent
    await ring.expect(
        "the write lease is as long as possible",
        lambda: max(leases.values()) >= agent.lease_until() + BBS_LEASE_EXTRA_S,
    )
    ring.primary.process.pause()
    await _expect_wait_for_operator(ring)
    await ring.accept_loss()
    await _expect_writer(ring, replica)


@_story
async def primary_returns_after_an_offer(ring: VolumeCluster) -> None:
    await ring.deploy(cells=2)
    await _let_replica_lag(ring)
    (old := ring.primary).cut_power()
    await _expect_wait_for_operator(ring)
    old.power_on()
    await _expect_writer(ring, old)


@_story
async def member_clock_is_ahead(ring: VolumeCluster) -> None:
    await ring.deploy(cells=2, one_member=False)
    await _let_replica_lag(ring)
    ring.set_clock(next(each for each in ring.members if each.leads).machine, 3600.0)
    ring.primary.cut_power()
    await _expect_wait_for_operator(ring)


@_story
async def primary_clock_is_ahead(ring: VolumeCluster) -> None:
    await ring.deploy(cells=2)
    ring.set_clock(ring.primary.machine, 40.0)
    await asyncio.sleep(5)
    await _restart_agent(await _let_replica_lag(ring))
    ring.primary.cut_power()
    await _expect_wait_for_operator(ring)


@_story
async def replica_boots_with_a_slow_clock(ring: VolumeCluster) -> None:
    await ring.deploy(cells=2)
    replica = await _let_replica_lag(ring)
    ring.set_clock(replica.machine, -40.0)
    await _restart_agent(replica)
    ring.primary.cut_power()
    await _expect_wait_for_operator(ring)


# Faults that must not stop the writer.


@_story
async def agents_restart_without_a_quorum(ring: VolumeCluster) -> None:
    chance = ring.chance("story")
    await ring.deploy(copies=chance.choice((2, 3)), one_member=False)
    with _uninterrupted(ring):
        await _restart_agent(ring.primary, chance.uniform(0.1, 4.0))
        await asyncio.sleep(5)
        for member in chance.sample(ring.members, 2):
            member.kill()
        for cell in (*ring.replicas, ring.primary):
            await asyncio.sleep(12)
            await _restart_agent(cell, chance.uniform(0.1, 8.0))
        await asyncio.sleep(20)
        ring.end_faults()
        await asyncio.sleep(20)


@_story
async def replicas_are_full_and_slow(ring: VolumeCluster) -> None:
    await ring.deploy(copies=3)
    full, slow = ring.replicas
    full.pool.is_nearly_full = slow.pool.is_slow = True
    with _uninterrupted(ring):
        await asyncio.sleep(40)
        ring.require("the problem is reported", ring.state.replicas[0].problem)
        slow.replace_disk()
        ring.end_faults()
        await ring.expect_healthy()


@_story
async def agent_restarts_as_replication_ends(ring: VolumeCluster) -> None:
    await ring.deploy()
    with _uninterrupted(ring):
        ring.primary.pool.failing = ["save"]
        await ring.set_copies(1)
        await asyncio.sleep(3)
        for member in ring.members:
            ring.network.route(member.name, ring.primary.name).is_slow = True
        await _restart_agent(ring.primary)
        await asyncio.sleep(5)


# Planned changes.


@_story
async def conversion_move_and_drain(ring: VolumeCluster) -> None:
    await ring.deploy(copies=1)
    for brain in ring.brains:  # so that the writer stops late
        brain.process.pause()
    await ring.set_copies(2)
    await asyncio.sleep(7)
    ring.end_faults()
    await ring.expect_healthy()
    await ring.run_task(12)
    await ring.expect("the task writes", lambda: len(ring.primary.writers()) == 2)
    [target] = (each for each in ring.cells if each not in (ring.primary, *ring.replicas))
    with _uninterrupted(ring):
        await ring.move(target)
        await asyncio.sleep(10)
    await _expect_writer(ring, target)
    await ring.control(target, "DRAIN")
    await _expect_writer(ring, *(each for each in ring.cells if each is not target))
    await ring.expect_healthy()
    ring.require("nothing is set aside", not ring.checks.volume.set_aside)
    ring.require("no failover", not ring.counts["failovers"])


@_story
async def task_starts_just_before_a_conversion(ring: VolumeCluster) -> None:
    await ring.deploy(copies=1)
    held = []
    ring.network.ambush = lambda call, request, deliver: (
        SubmitRequest.FromString(request).commands[0].HasField("report_primary")
        and not held.append(deliver)
    )
    await ring.set_copies(2)
    await ring.expect("the cell requests the stop", lambda: held)
    await ring.run_task(30)
    await ring.expect("the task writes", lambda: len(ring.primary.writers()) == 2)
    ring.network.ambush = None
    held[0]()
    await asyncio.sleep(22)
    ring.require("db runs while the conversion waits", len(ring.primary.writers()) == 2)


@_story
async def target_cannot_become_the_primary(ring: VolumeCluster) -> None:
    await ring.deploy()
    source, [target] = ring.primary, ring.replicas
    target.pool.failing = ["create_live"]
    await ring.move(target)
    await ring.expect("the handover", lambda: ring.primary is target)
    await _expect_writer(ring, source)


@_story
async def idle_writer_stops_late(ring: VolumeCluster) -> None:
    """The target has every write so far, but the brain cannot stop the writer yet."""
    await ring.deploy()
    [target], ring.is_idle = ring.replicas, True
    for brain in ring.brains:
        brain.process.pause()
    await ring.move(target)
    await asyncio.sleep(6)
    ring.end_faults()
    await _expect_writer(ring, target)


@_story
async def target_cannot_record_the_last_snapshot(ring: VolumeCluster) -> None:
    await ring.deploy()
    [target], ring.is_idle = ring.replicas, True
    await asyncio.sleep(5)
    await ring.move(target)
    await ring.expect("the writer stops", lambda: ring.state.quiescing)
    [data] = ring.primary.writers().values()
    ring.checks.write(data)
    ring.primary.host.crash(*ring.primary.writers())
    target.pool.hanging = ["save"]
    await asyncio.sleep(6)
    target.cut_power()
    ring.end_faults()
    await ring.expect_healthy()
    ring.require("no failover", not ring.counts["failovers"])


# Disks that are rolled back or cloned.


async def _roll_back_primary(ring: VolumeCluster, *, slow_clock: bool = False) -> None:
    """Roll back the primary's disk, and restart its machine before a failover."""
    primary, disk = ring.primary, ring.primary.copy_disk()
    await asyncio.sleep(ring.chance("story").uniform(7.0, 20.0))
    primary.restore_disk(disk)
    if slow_clock:
        ring.set_clock(primary.machine, -3600.0)
    primary.power_on()


async def _expect_rollback_alarms(ring: VolumeCluster, count: int) -> None:
    def listed() -> int:
        return sum(each.is_rollback for each in ring.checks.volume.set_aside)

    await ring.expect("the newer data is set aside", lambda: listed() == count)


@_story
async def primary_is_rolled_back(ring: VolumeCluster) -> None:
    await ring.deploy(copies=3)
    await _roll_back_primary(ring)
    await _expect_rollback_alarms(ring, 2)


@_story
async def primary_is_rolled_back_with_its_clock(ring: VolumeCluster) -> None:
    await ring.deploy()
    await _roll_back_primary(ring, slow_clock=True)
    await _expect_rollback_alarms(ring, 1)


@_story
async def replaced_replica_has_the_writes_that_a_rollback_lost(ring: VolumeCluster) -> None:
    await ring.deploy(cells=4)
    [newer] = ring.replicas
    await _roll_back_primary(ring)
    newer.cut_power()
    await ring.expect("the replica is replaced", lambda: newer not in ring.replicas)
    if ring.chance("story").random() < 0.5:
        await ring.move(ring.replicas[0])
        await asyncio.sleep(20)
    newer.power_on()
    await _expect_rollback_alarms(ring, 1)


@_story
async def replica_gets_a_clone_of_the_primarys_disk(ring: VolumeCluster) -> None:
    await ring.deploy()
    with _uninterrupted(ring):
        [replica] = ring.replicas
        replica.restore_disk(ring.primary.copy_disk())
        replica.power_on()
        await ring.expect_healthy()


@_story
async def set_aside_copies_are_limited(ring: VolumeCluster) -> None:
    await ring.deploy(cells=2)
    for count in range(1, SET_ASIDE_MAX + 1):
        await ring.expect_healthy()
        await _roll_back_primary(ring)
        await _expect_rollback_alarms(ring, count)
    await ring.expect("the replica stops", lambda: "limit" in ring.state.replicas[0].problem)
    await ring.discard()
