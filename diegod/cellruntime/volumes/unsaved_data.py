"""Warns about instances in which a temporary directory hides a part of a persistent mount.

An earlier release created one for each `VOLUME` of the image, and its containers survive an
upgrade. A `VOLUME` below a host directory still gets one.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice

from diegod.cellruntime.containers import mount_table
from diegod.cellruntime.core.work import Definition
from diegod.cellruntime.images.image import Image
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.models.definitions.image_volumes import (
    UNSAVED_DATA,
    describe_unsaved,
    enclosing_mount,
    normal_path,
)
from diegod.v1.cluster_pb2 import Alarm

_CHECK_EVERY_S = 2.0
_ALARMS_MAX = 10


class UnsavedData:
    def __init__(self, users: DirectoryUsers, images_of: Callable[[str], Sequence[Image]]) -> None:
        self._users = users
        self._images_of = images_of
        #: By handle. A container's mounts never change, so each is checked once.
        self._checked: dict[str, list[Alarm]] = {}

    def alarms(self) -> Iterator[Alarm]:
        distinct = {each.what: each for found in self._checked.values() for each in found}
        return islice(distinct.values(), _ALARMS_MAX)

    async def keep_checking(self) -> None:
        while True:
            running = self._users.instances_with_mounts()
            self._checked = {k: found for k, found in self._checked.items() if k in running}
            for handle in sorted(running.keys() - self._checked.keys()):
                with suppress(BackendError, OSError):  # it has no process now: retry later
                    self._checked[handle] = await self._check(handle, *running[handle])
            await asyncio.sleep(_CHECK_EVERY_S)

    async def _check(self, handle: str, guid: str, definition: Definition) -> list[Alarm]:
        mounts = definition.volume_mounts
        declared = (path for image in self._images_of(handle) for path in image.config.volumes)
        paths = {normal_path(each) for each in declared if enclosing_mount(mounts, each)}
        if not paths:
            return []
        table = await asyncio.to_thread(mount_table.read, await self._users.pid_of(handle))
        hidden = sorted(paths & {str(each.point) for each in table})
        return [
            Alarm(kind=UNSAVED_DATA, what=what, fix=fix, process_guid=guid, is_warning=True)
            for what, fix in (describe_unsaved(guid, mounts, path) for path in hidden)
        ]
