"""Assembles a cell's off-site backups and refills of volumes."""

import asyncio
from pathlib import Path

from diegod.cellruntime.agent import Agent
from diegod.cellruntime.volumes.backups.freezer import thaw_recorded
from diegod.cellruntime.volumes.backups.refills import VolumeRefills
from diegod.cellruntime.volumes.backups.repository import DomainRepositories
from diegod.cellruntime.volumes.backups.service import PAUSE_RECORD, VolumeBackups
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.config.schema import Settings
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
    clock: Clock,
) -> tuple[VolumeBackups, VolumeRefills]:
    """Create the backup and refill services.

    Also thaw the containers that an earlier agent left paused.
    """
    work = data / "volumes" / ".backup"  # on the volumes' file system, which may share blocks
    thaw_recorded(work / PAUSE_RECORD)
    reserve_bytes = (settings.cell.min_free_disk_mb + _MARGIN_MB) << 20
    repositories = DomainRepositories(records.open_repository, work / "cache", reserve_bytes)
    common = settings.node.id, volumes, records, agent.directory_users
    return (
        VolumeBackups(*common, repositories, work, settings.cell.volumes.backup_pause_max_s, clock),
        VolumeRefills(*common, repositories.restore, lambda function: asyncio.to_thread(function)),
    )
