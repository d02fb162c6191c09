"""Assembles the replication of a cell's volumes."""

from functools import partial
from hashlib import sha256
from pathlib import Path

from diegod.cellruntime.agent import Agent
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.cellruntime.volumes.btrfs.fence import ProcessFence
from diegod.cellruntime.volumes.btrfs.image import PoolImage
from diegod.cellruntime.volumes.btrfs.pool import BtrfsPool
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.replication.access import PooledAccess
from diegod.cellruntime.volumes.replication.interfaces import ReplicationParts
from diegod.cellruntime.volumes.replication.manager import VolumeReplication
from diegod.config.schema import Settings
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.node.cell_parts.volumes import VolumesOfBbs
from diegod.rpc.dialer import Dialer
from diegod.world import Clock, Ids
from diegod.world.clock import SystemClock

#: The pool stops growing this far above `min_free_disk_mb`, so that the cell accepts workloads.
_MARGIN_MB = 256


def make_replication(
    settings: Settings,
    data: Path,
    agent: Agent,
    volumes: CellVolumes,
    records: VolumesOfBbs,
    dialer: Dialer,
    clock: Clock,
    ids: Ids,
) -> VolumeReplication:
    pool, fence = _make_storage(settings, data, clock)
    parts = ReplicationParts(
        settings.node.id, pool, fence, records, volumes, agent.directory_users, dialer, clock, ids
    )
    return attach_replication(parts, agent, volumes)


def attach_replication(
    parts: ReplicationParts, agent: Agent, volumes: CellVolumes
) -> VolumeReplication:
    """Call this before the agent runs. The agent then runs the replication too."""
    set_supported = partial(agent.row.set_host_feature, REPLICATED_VOLUMES)
    agent.replication = replication = VolumeReplication(parts, agent.lease_until, set_supported)
    volumes.pooled = PooledAccess(replication)
    return replication


async def stop_replication(settings: Settings, data: Path) -> None:
    """Stop the fence and unmount the pool of a cell that has no containers. Its data stays."""
    _, fence = _make_storage(settings, data, SystemClock())
    await fence.remove()
    if (image := PoolImage(data / "volumes")).file.exists():
        await image.unmount()


def _make_storage(settings: Settings, data: Path, clock: Clock) -> tuple[BtrfsPool, ProcessFence]:
    image = PoolImage(data / "volumes", (settings.cell.min_free_disk_mb + _MARGIN_MB) << 20)
    pool = BtrfsPool(settings.node.id, settings.cell.volumes.pool, image)
    name = "fence-" + sha256(f"{data} {boot_id()}".encode()).hexdigest()[:16]
    leases = Path(settings.node.run_dir, name)
    return pool, ProcessFence(leases, data, lambda folder_id: pool.storage(folder_id).live, clock)
