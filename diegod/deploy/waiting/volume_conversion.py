"""Waits while cells convert a plain volume to a replicated one."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

from diegod.models.definitions.volume_locations import intact_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.status.replicas import highest_lag_ms, used_mb
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_POLL_S = 0.5
#: The primary reports its usage shortly after the conversion.
_MEASUREMENT_POLLS = 10


def plain_directories(volume: Volume) -> list[VolumeFolder]:
    return [each for each in volume.folders if not each.replication.active]


async def wait_for_conversion(client: "Client", name: str, say: Callable[[str], None]) -> Volume:
    """Return the converted volume. Raises DeployError if the conversion fails or cannot start."""
    reported = ""
    while True:
        status = await _status(client, name)
        if status.volume.replicas < 2 or status.volume.removing:
            raise DeployError(Reason.FAILED, f"the conversion of volume {name} was cancelled")
        plain = plain_directories(status.volume)
        if not plain:
            await _warn_of_size(client, name, say)
            return status.volume
        for folder in plain:
            _check(status, folder)
        if (step := _step(status, plain[0])) != reported:
            reported = step
            say(f"converting volume {name}: {step}")
        await asyncio.sleep(_POLL_S)


async def _status(client: "Client", name: str, *, with_lag: bool = False) -> VolumeStatus:
    listed = await client.volumes.list(with_lag=with_lag)
    return next((each for each in listed if each.volume.name == name), VolumeStatus())


async def _warn_of_size(client: "Client", name: str, say: Callable[[str], None]) -> None:
    """Warn if the volume is over half full: btrfs counts a partly overwritten extent in full."""
    for _ in range(_MEASUREMENT_POLLS):
        status = await _status(client, name, with_lag=True)
        highest_mb = max((used_mb(status, each) for each in status.volume.folders), default=0)
        if highest_mb > 1 or highest_lag_ms(status) is not None:
            break
        await asyncio.sleep(_POLL_S)
    if 2 * highest_mb > status.volume.size_mb:
        say(
            f"warning: volume {name} uses {highest_mb} of {status.volume.size_mb} MB, and a "
            "database that overwrites its files can need twice their size. Raise the volume's "
            f"size to at least {3 * highest_mb} MB"
        )


def _check(status: VolumeStatus, folder: VolumeFolder) -> None:
    name = status.volume.name
    if problem := folder.replication.problem:
        raise DeployError(
            Reason.FAILED,
            f"volume {name} could not be converted on {folder.cell_id}: {problem}. Its data is "
            f"unchanged. To retry: diegod volume update {name} --replicas {status.volume.replicas}",
        )
    if folder not in intact_directories(status):
        raise DeployError(
            Reason.FAILED,
            f"volume {name} is not converted yet, because its data on {folder.cell_id} is "
            "unavailable. The conversion starts automatically when the data returns",
        )


def _step(status: VolumeStatus, folder: VolumeFolder) -> str:
    if folder.moving_to or folder.HasField("refill"):
        return f"waiting for its {'move' if folder.moving_to else 'restore'} to finish"
    if status.tasks:
        return f"waiting for task {status.tasks[0]} to finish"
    if folder.replication.quiescing and status.lrps:
        return f"restarting {', '.join(status.lrps)} on {folder.cell_id}"
    return f"copying its data into the pool on {folder.cell_id}"
