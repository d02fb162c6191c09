"""Assembles a cell's backups and refills of volumes."""

import asyncio
from pathlib import Path

from diegod.cellruntime.agent import Agent
from diegod.cellruntime.disk.disk_gc import FreesSpace
from diegod.cellruntime.volumes.backups.freezer import thaw_recorded
from diegod.cellruntime.volumes.backups.local import LocalVolumeBackups
from diegod.cellruntime.volumes.backups.local_space import LocalSpace
from diegod.cellruntime.volumes.backups.private_copies import PAUSE_RECORD, PrivateCopies
from diegod.cellruntime.volumes.backups.refills import VolumeRefills
from diegod.cellruntime.volumes.backups.repository import DomainRepositories
from diegod.cellruntime.volumes.backups.service import VolumeBackups
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.config.schema import Settings
from diegod.models.definitions.features import NO_LOCAL_BACKUPS
from diegod.node.cell_parts.volumes import VolumesOfBbs
from diegod.world import Clock

#: A copy stops this far above `min_free_disk_mb`, so that the cell does not evict its images.
_MARGIN_MB = 64


def make_volume_backups(
    settings: Settings,
    data: Path,
    agent: Agent,
    volumes: CellVolumes,
    records: VolumesOfBbs,
    free_caches: FreesSpace,
    clock: Clock,
) -> tuple[VolumeBackups, VolumeRefills]:
    """Create the backup and refill services.

    Also thaw the containers that an earlier agent left paused.
    """
    work = data / "volumes" / ".backup"  # on the volumes' file system, which may share blocks
    thaw_recorded(work / PAUSE_RECORD)
    reserve_bytes = (settings.cell.min_free_disk_mb + _MARGIN_MB) << 20
    repositories = DomainRepositories(records.open_repository, work / "cache", reserve_bytes)
    cell, users = settings.cell, agent.directory_users
    agent.row.set_host_feature(NO_LOCAL_BACKUPS, not cell.volumes.local_backup_percent)
    space = LocalSpace(
        work / "local", cell.volumes.local_backup_percent, cell.min_free_disk_mb, free_caches, clock
    )
    copies = PrivateCopies(volumes, users, work, cell.volumes.backup_pause_max_s, clock)
    local = LocalVolumeBackups(settings.node.id, space, copies, records, clock, clock.wall())
    backups = VolumeBackups(local, repositories, records)
    return backups, VolumeRefills(
        settings.node.id, volumes, records, users, backups.restore, lambda f: asyncio.to_thread(f)
    )
