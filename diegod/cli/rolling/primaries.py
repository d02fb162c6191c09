"""Moves the primaries of replicated volumes off a machine before its agent restarts.

Otherwise a slow restart lets their write leases expire, and the fence kills their workloads.
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.cli.rolling.rules import UpgradeObstacle
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.checks.unsaved_data import find_unsaved_data
from diegod.deploy.lookup.replica_cells import cells_for_copies
from diegod.models.cluster.alarms import alarm_text
from diegod.models.definitions.image_volumes import UNSAVED_DATA
from diegod.models.definitions.volume_locations import VolumeNeed, directory_of, volume_needs
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.specs.volume_backups import name_of
from diegod.status.replicas import complete_replicas
from diegod.status.volume_alarms import ready_replicas
from diegod.v1.record_pb2 import ActualLrp, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

#: For --ignore.
PRIMARY_KIND = "volume_primary"
_POLL_S = 0.2


async def unsaved_data_obstacles(
    client: "Client", ignored: Collection[str], *, all_volumes: bool
) -> list[UpgradeObstacle]:
    """Describe the data that a restart of the instances with replicated volumes would delete."""
    if UNSAVED_DATA in ignored:
        return []
    volumes = (e for e in await client.volumes.list() if all_volumes or is_replicated(e.volume))
    guids = sorted({guid for each in volumes for guid in each.lrps})
    lrps = [(await client.lrps.get(guid)).desired_lrp for guid in guids]
    found = await find_unsaved_data(client, lrps)
    return [UpgradeObstacle(UNSAVED_DATA, one_line(alarm_text(each))) for each in found]


@dataclass(frozen=True)
class PrimaryMoves:
    session: Session
    client: "Client"
    wait_s: float
    cause: str

    async def move_off(self, cell_id: str, preferred: Collection[str]) -> None:
        """Move the primaries off a machine.

        `preferred` has the cells that need no restart, so that a volume moves only once.
        """
        for status in await self.client.volumes.list():
            for folder in status.volume.folders:
                if folder.cell_id == cell_id and complete_replicas(folder):
                    await self._move(status, folder, preferred)

    async def _move(
        self, status: VolumeStatus, folder: VolumeFolder, preferred: Collection[str]
    ) -> None:
        source, subject = folder.cell_id, f"volume {name_of(status.volume.name, folder.index)}"
        running = await self._running(status, folder.index, source)
        if not (running or status.tasks):
            return
        targets = ready_replicas(folder, (await cells_for_copies(self.client)).__contains__)
        target = max(targets, key=preferred.__contains__, default="")
        why = "no other cell has a current replica and can run its workloads"
        if target:
            self.session.say(f"{source}: moving {subject} to {target}")
            await self.client.volumes.move(
                status.volume.name, target, index=folder.index, cause=self.cause
            )
            with suppress(TimeoutError):
                async with asyncio.timeout(self.wait_s):
                    pause_s = await self._follow(status, folder.index, target, running)
                if pause_s is not None:
                    paused = f"; its workloads paused for {pause_s:.1f} s" if running else ""
                    self.session.say(f"{source}: {subject} is on {target}{paused}")
                    return
            why = f"it did not run on {target} within {self.wait_s:g} s, so it returns to {source}"
            await self.client.volumes.move(
                status.volume.name, source, index=folder.index, cause=self.cause
            )
        raise CliError(
            f"{subject} cannot leave {source}: {why}. To continue anyway, which may restart its "
            f"workloads, add: --ignore {PRIMARY_KIND}",
            FAILED,
        )

    async def _follow(
        self, status: VolumeStatus, index: int, target: str, running: Collection[tuple[str, int]]
    ) -> float | None:
        """Wait for a move. Return the workloads' downtime, or None if it was cancelled."""
        served_at = self.session.clock.monotonic()
        while True:
            await asyncio.sleep(_POLL_S)
            with suppress(DomainError):
                polled_at = self.session.clock.monotonic()
                volumes = {
                    each.volume.name: each.volume for each in await self.client.volumes.list()
                }
                folder = directory_of(volumes.get(status.volume.name, status.volume), index)
                if folder is None or target not in (folder.cell_id, folder.moving_to):
                    return None
                if folder.cell_id != target:
                    served_at = served_at if folder.replication.quiescing else polled_at
                elif (await self._running(status, index, target)).issuperset(running):
                    return self.session.clock.monotonic() - served_at

    async def _running(
        self, status: VolumeStatus, index: int, cell_id: str
    ) -> set[tuple[str, int]]:
        need = VolumeNeed(status.volume.name, index, status.volume.domain)
        return {
            (row.process_guid, row.index)
            for guid in status.lrps
            for row in await self.client.lrps.instances(process_guid=guid)
            if row.state == ActualLrp.RUNNING and row.cell_id == cell_id and not row.stopping
            if need in volume_needs(row.needs, row.index)
        }
