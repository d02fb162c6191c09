"""Pulls the images of a replica's instances in advance, so that a failover needs no registry."""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from hashlib import sha256

import structlog

from diegod.cellruntime.interfaces import Images
from diegod.contracts.backend import BackendError

_CHECK_EVERY_S, _RETRY_S = 5.0, 300.0

_log = structlog.get_logger("volumes")


class StandbyImages:
    """`wanted` returns the `rootfs` values. Their images are exempt from garbage collection."""

    def __init__(self, images: Images, wanted: Callable[[], Iterable[str]]) -> None:
        self._images = images
        self._wanted = wanted

    async def keep(self) -> None:
        holding: dict[str, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as group:
            while True:
                wanted = set(self._wanted())
                for rootfs in sorted(holding.keys() - wanted):
                    holding.pop(rootfs).cancel()
                    with suppress(OSError):  # the next agent releases it
                        self._images.release(_holder(rootfs))
                for rootfs in sorted(wanted - holding.keys()):
                    holding[rootfs] = group.create_task(self._pull(rootfs))
                await asyncio.sleep(_CHECK_EVERY_S)

    async def _pull(self, rootfs: str) -> None:
        while True:
            try:
                await self._images.provide(rootfs, _holder(rootfs))
            except (BackendError, ValueError) as error:
                _log.warning("volume.image_pull_failed", image=rootfs, why=str(error))
                await asyncio.sleep(_RETRY_S)
            else:
                return


def _holder(rootfs: str) -> str:
    return f"standby-{sha256(rootfs.encode()).hexdigest()[:32]}"
