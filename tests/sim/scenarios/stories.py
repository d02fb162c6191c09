"""Scripted scenarios for situations that random faults rarely produce."""

import asyncio
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cellruntime.bbs_link.registration import ClonedCellError, Registration
from diegod.internal.v1.raft_pb2 import RaftFrame, RaftHello, VoteRequest
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.store import identity as birth_record
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.identity import StoreIdentity
from diegod.rpc.ring import RingClient
from diegod.security.identity import Role
from diegod.v1 import lrp_pb2, task_pb2, volume_pb2
from diegod.v1.definition_pb2 import LrpDefinition, VolumeMount
from diegod.v1.record_pb2 import Cell, Task
from diegod.world.ids import SeededIds
from tests.sim.roles import MAP_SIZE, SimCell, voter
from tests.sim.topology import CellPlan
from tests.sim.users.workload import task_definition

if TYPE_CHECKING:
    from tests.sim.ring import Ring


async def guid_is_kept(ring: "Ring") -> float:
    """Check that the guid of a deleted task cannot be reused.

    The task is cancelled and deleted before its cell's start request arrives. There is only one
    cell, so the next task is placed there too. The delayed request then arrives for the attempt of
    the deleted task.
    """
    cell = ring.cells[0]
    for other in ring.cells[1:]:
        other.may_live = False
    ring.start()
    if not await ring.until(lambda: _is_registered(cell), 20):
        ring.complain("the cell did not register")
    definition = task_definition("again", "runs=0.1")
    await _write(ring, "Desire", task_pb2.DesireTaskRequest(definition=definition))
    await ring.until(lambda: bool(_attempt(ring)), 10)
    for member in ring.members:
        ring.network.stall(cell.name, member.name)  # messages to the cell still arrive
    await asyncio.sleep(1.0)
    await _write(ring, "Cancel", task_pb2.CancelTaskRequest(task_guid="again"))
    await _write(ring, "Delete", task_pb2.DeleteTaskRequest(task_guid="again"))
    try:
        await _write(ring, "Desire", task_pb2.DesireTaskRequest(definition=definition))
        ring.complain("the guid of a task that was deleted is taken again")
    except DomainError as error:
        if error.reason is not Reason.RESOURCE_EXISTS:
            ring.complain(f"the guid of a task that was deleted: {error}")
    instead = task_definition("instead", "runs=0.1")
    await _write(ring, "Desire", task_pb2.DesireTaskRequest(definition=instead))
    ring.network.heal()
    if not await ring.until(lambda: "instead" in ring.history.ended_well, 20):
        ring.complain("the new task did not come to its end")
    if ring.starts.tasks["again"]:
        ring.complain("the task that was deleted was started")
    return 0.0


async def a_clone_boots(ring: "Ring") -> float:
    """The clone is rejected. The original stays registered, and registers again after a reboot."""
    cell = ring.cells[0]
    ring.start()
    if not await ring.until(lambda: _is_registered(cell), 20):
        ring.complain("the cell did not register")
    incarnation, rejected = cell.agent.status().incarnation, []

    async def register() -> None:
        row = Cell(cell_id=cell.name, address=f"{cell.name}:1801", machine_id="clone")
        bbs = RingClient(cell.client(cell.os, Role.CELL))
        try:
            await Registration(row, bbs, cell.machine, SeededIds("clone"), lambda _: None).keep()
        except ClonedCellError as error:
            rejected.append(error)
        await asyncio.Event().wait()

    cell.os.run(lambda: cell.os.main(register()))
    if not await ring.until(lambda: bool(rejected), 20):
        ring.complain("the clone was not rejected")
    if cell.agent.status().incarnation != incarnation:
        ring.complain("the original lost its registration")
    cell.lose_machine()
    cell.start()
    if not await ring.until(lambda: cell.agent.status().incarnation > incarnation, 5):
        ring.complain("the original had to wait for its own lease")
    return 0.0


async def a_cell_joins(ring: "Ring") -> float:
    """Add a cell long after the others, and check the rebalancing.

    The cell must receive its share of the instances, up to the configured limit, without any loss
    of availability.
    """
    ring.rebalance_moves_max = 2
    *early, late = ring.cells[:3]
    for cell in ring.cells:
        cell.plan = CellPlan(cell.name, "z1", 1024, 20)
        cell.may_live = cell in early
    ring.start()
    if not await ring.until(lambda: all(_is_registered(cell) for cell in early), 20):
        ring.complain("the cells did not register")
    for number in range(8):
        lrp = LrpDefinition(process_guid=f"web-{number}", rootfs="preloaded:busybox", memory_mb=128)
        lrp.action.run.path, lrp.instances = "/bin/server", 1
        await _write(ring, "Desire", lrp_pb2.DesireLrpRequest(definition=lrp), "Lrp")

    def serving() -> Counter[str]:
        rows = ring.history.rows.instances.values()
        return Counter(row.cell_id for row in rows if row.routable and not row.stopping)

    if not await ring.until(lambda: serving().total() == 8, 20):
        ring.complain(f"the instances do not run: {serving()}")
    late.may_live = True
    late.start()
    until_s = ring.loop.time() + 80.0
    while ring.loop.time() < until_s:
        if serving().total() < 8:
            ring.complain(f"less serves than before: {serving()}")
        await asyncio.sleep(0.01)
    if serving()[late.name] != 2 or ring.counts["instances evacuated"] != 2:
        ring.complain(f"the cell that joined has not got its share: {serving()}")
    return 0.0


async def volumes_stay_together(ring: "Ring", directory: Path) -> float:
    """Three LRPs start with a volume each, and only later ones need those volumes together."""
    cells = ring.cells[:3]
    for cell in ring.cells:
        cell.plan = CellPlan(cell.name, "z1", 1024, 20)
        cell.may_live = cell in cells
        cell.volumes_directory = directory / cell.name
    ring.start()
    if not await ring.until(lambda: all(_is_registered(cell) for cell in cells), 20):
        ring.complain("the cells did not register")
    for name in "abc":
        partner = "" if name == "a" else "a"
        create = volume_pb2.CreateVolumeRequest(name=name, size_mb=1, placed_with=partner)
        await _write(ring, "Create", create, "Volume")
    groups = ("c", "b", "a", "ab", "bc")
    for names in groups:
        lrp = LrpDefinition(process_guid=names, rootfs="preloaded:busybox", memory_mb=64)
        lrp.action.run.path, lrp.instances = "/bin/server", 1
        lrp.volume_mounts.extend(VolumeMount(path=f"/{name}", volume=name) for name in names)
        await _write(ring, "Desire", lrp_pb2.DesireLrpRequest(definition=lrp), "Lrp")

    def serving() -> list[str]:
        return [row.cell_id for row in ring.history.rows.instances.values() if row.routable]

    if not await ring.until(lambda: len(serving()) == len(groups), 30):
        ring.complain(f"not every instance runs: {serving()}")
    if any(row.crash_count for row in ring.history.rows.instances.values()):
        ring.complain("an instance was placed on a cell without its volumes")
    return 0.0


def _is_registered(cell: SimCell) -> bool:
    return cell.agent is not None and cell.agent.status().registered


def _attempt(ring: "Ring") -> int:
    """Return the attempt of the task's placement on the leader, or 0 if it is not placed."""
    for member in ring.members:
        if member.leads:
            state = member.state()
            with state.transaction:
                task = state.task("again") or Task()
            return task.attempt if task.placed_cell_id else 0
    return 0


async def _write(ring: "Ring", verb: str, request: object, service: str = "Task") -> None:
    """Send a write, and wait until it is acknowledged."""
    client, process = ring.workload.client, ring.clients["alice"]
    await process.spawn(client.call(f"diegod.v1.{service}Service/{verb}", request, 10.0))


def votes_of_one_term(folder: Path) -> list[str]:
    """Return the candidates that get a member's vote in one term, with a restart between them.

    This does not use the whole-cluster simulation. There, pre-votes make a double vote so unlikely
    that hundreds of seeds never produced one, although the member does not persist pre-votes
    either.
    """
    voters = tuple(voter(name) for name in ("bbs-a", "bbs-b", "bbs-c"))
    birth = StoreIdentity("cluster", "sim", "bbs-b", "store-b", voters)
    birth_record.create(folder, birth, durable=False)
    return [who for who in ("bbs-a", "bbs-c") if _votes_for(who, folder, birth)]


def _votes_for(candidate: str, folder: Path, birth: StoreIdentity) -> bool:
    """Start the member, request its vote in term 5, and then kill it."""
    environment, _ = birth_record.load(folder, durable=False, map_size=MAP_SIZE)
    try:
        engine = Engine(environment, birth, lambda *entry: None, SeededIds(candidate), 0.0)
        engine.connected(candidate)
        hello = RaftHello(
            cluster_id=birth.cluster_id,
            member_id=candidate,
            store_id=f"store of {candidate}",
            store_format=CLUSTER_FORMAT,
            readable_format=CLUSTER_FORMAT,
            epoch=birth.epoch,
            life=1,
        )
        asking = VoteRequest(term=5, last_log_term=1, last_log_index=10)
        inbox = [(candidate, RaftFrame(hello=hello)), (candidate, RaftFrame(vote_request=asking))]
        result = engine.step(inbox, [], [], 0.1)
        assert not result.refused, result.refused
        return any(frame.WhichOneof("frame") == "vote_reply" for _, frame in result.outbox)
    finally:
        environment.close()
