"""Warns about apps whose instances have written recognised data outside their volumes.

It reads the containers' files, so it also finds the apps that an earlier release has deployed.
"""

import asyncio
import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

from diegod.cellruntime.core.container import Container
from diegod.cellruntime.core.work import Definition
from diegod.cellruntime.images.image import Image
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.contracts.exec import FileAccess
from diegod.models.definitions.container_data import (
    DISCARD_VARIABLE,
    discards_data,
    is_temporary,
    unmounted_data,
)
from diegod.models.definitions.image_volumes import normal_path
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

#: The interval grows with the age of an instance, between these bounds.
_INTERVAL_MIN_S, _INTERVAL_MAX_S = 3.0, 300.0
#: The start of a container is recorded after its process has started.
_START_MARGIN_S = 1.0
_FILES_MAX, _DEPTH_MAX, _ALARMS_MAX = 5000, 6, 10
_SQLITE = re.compile(r"\.(sqlite3?|db)(-wal)?$")
#: Laravel's storage/framework has compiled views.
_UPLOADS = re.compile(r".*?/(media|uploads|storage/app|storage(?!/framework|/app))(?=/)")


class ContainerData:
    def __init__(
        self, users: DirectoryUsers, images_of: Callable[[str], Sequence[Image]], clock: Clock
    ) -> None:
        self._users, self._images_of, self._clock = users, images_of, clock
        self._due_at: dict[str, float] = {}  # by handle
        self._found: dict[str, Alarm] = {}

    def alarms(self) -> Iterator[Alarm]:
        return islice({each.what: each for each in self._found.values()}.values(), _ALARMS_MAX)

    async def keep_checking(self) -> None:
        while True:
            running, now = (
                {x.handle: x for x in self._users.app_instances()},
                self._clock.boottime(),
            )
            self._found = {k: alarm for k, alarm in self._found.items() if k in running}
            self._due_at = {
                k: self._due_at.get(k, now) for k in running.keys() - self._found.keys()
            }
            for handle in [k for k, due_at in self._due_at.items() if due_at <= now]:
                age_s = now - running[handle].started_boottime_s
                self._due_at[handle] = now + min(age_s / 4, _INTERVAL_MAX_S)
                with suppress(BackendError, OSError):  # it has no process now
                    await self._check(running[handle])
            await asyncio.sleep(_INTERVAL_MIN_S)

    async def _check(self, container: Container) -> None:
        handle, definition = container.handle, container.definition
        if definition is None or discards_data(definition.environment_variables):
            return
        if (files := await self._users.open_files(handle)) is None:
            return
        age_s = self._clock.boottime() - container.started_boottime_s
        since = self._clock.wall() - age_s - _START_MARGIN_S
        declared = [path for image in self._images_of(handle) for path in image.config.volumes]
        if path := await asyncio.to_thread(written_data, files, definition, declared, since):
            self._found[handle] = _alarm(definition, path)


def written_data(
    files: FileAccess, definition: Definition, declared: Sequence[str], since: float
) -> str:
    """Return a SQLite file, or a directory with data, or "". This closes the open `files`."""
    try:
        if files.root is None:
            return ""
        root, home = Path(f"/proc/self/fd/{files.root}"), normal_path(files.working_dir)
        mounts = {normal_path(each.path) for each in definition.volume_mounts}
        volumes = (each for each in declared if not f"{home}/".startswith(f"{normal_path(each)}/"))
        for path in unmounted_data(volumes, definition.volume_mounts):
            if any(_written_files(root, path, mounts, since)):
                return path
        for top in unmounted_data([home, "/data"], definition.volume_mounts):
            for path in _written_files(root, top, mounts, since):
                if uploads := _UPLOADS.match(path, len(top)):
                    return path[: uploads.end()]
                if _SQLITE.search(path):
                    return path.removesuffix("-wal")
        return ""
    finally:
        for each in (files.root, files.user_namespace):
            if each is not None:
                os.close(each)


def _written_files(root: Path, top: str, mounts: set[str], since: float) -> Iterator[str]:
    from diegod.rootfs import within  # not on Windows

    if (opened := within.find(root, top)) is None:
        return
    count = 0
    try:
        for inner, directories, names, descriptor in os.fwalk(".", dir_fd=opened):
            path, count = normal_path(f"{top}/{inner}"), count + 1 + len(names)
            directories[:] = (
                name
                for name in directories
                if not (name.startswith(".") or f"{path}/{name}" in mounts)
                if inner.count("/") < _DEPTH_MAX and not is_temporary(f"{path}/{name}/")
            )
            for name in names[:_FILES_MAX]:
                if os.stat(name, dir_fd=descriptor, follow_symlinks=False).st_mtime >= since:
                    yield f"{path}/{name}"
            if count > _FILES_MAX:
                return
    finally:
        os.close(opened)


def _alarm(definition: Definition, path: str) -> Alarm:
    app, path = definition.app, path if path.isprintable() else ascii(path)
    fix = f"push it with -v {app}-data:{path}, which retains these files"
    if _SQLITE.search(path):
        fix = "save that file with `diegod cp`, and move it to a volume or a database server"
    return Alarm(
        kind="container_data",
        what=f"app {app} stores data in {path}, outside a volume, so its next restart deletes it",
        fix=f"{fix}. To accept the loss, set {DISCARD_VARIABLE}=1 with `diegod app env`",
        domain=definition.domain,
        is_warning=True,
    )
