"""Saves the files of an app's instance when its replacement has a volume at their path.

    stop signal: record the paths -> the process exits -> copy -> move into the volume -> destroy

The container is not destroyed until its files are saved, and the replacement waits for that. Each
step can be repeated. A copy that the volume cannot accept is set aside, and an alarm names it.

    DIRECTORY/HANDLE/record    a SavedFilesRecord
    DIRECTORY/HANDLE/N         the copy for its mount with the number N
"""

import asyncio
import shlex
import shutil
from collections.abc import Awaitable, Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path

from diegod.cellruntime.core.keys import InstanceKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.cellruntime.images.image import Image
from diegod.cellruntime.layers.seeding import sync_file_system
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.contracts.backend import BackendError, ContainerBackend
from diegod.contracts.exec import CopiesDirectories
from diegod.internal.v1.saved_files_pb2 import SavedFilesRecord
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.mount_rules import clean_path
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.definition_pb2 import VolumeMount
from diegod.world.atomic_files import write_atomically

_RECORD = "record"
_ALARMS_MAX = 5
#: The BBS has rejected the use of the volume on this cell. Any other error is retried.
_REJECTIONS = (Reason.RESOURCE_CONFLICT, Reason.RESOURCE_NOT_FOUND, Reason.PERMISSION_DENIED)


class SavedFiles:
    def __init__(
        self,
        directory: Path,
        volumes: CellVolumes,
        next_mounts: Callable[[str], Awaitable[Sequence[VolumeMount]]],
        images_of: Callable[[str], Sequence[Image]],
    ) -> None:
        """`next_mounts` returns the volumes of an instance's replacement, or raises DomainError."""
        self._directory, self._volumes = directory, volumes
        self._next_mounts, self._images_of = next_mounts, images_of
        self._records = {
            each.parent.name: SavedFilesRecord.FromString(each.read_bytes())
            for each in directory.glob(f"*/{_RECORD}")
        }
        self._problems: dict[str, str] = {}

    async def record(self, work: ContainerWork) -> None:
        """Record what a stopping instance must save. Raises DomainError and OSError."""
        key, definition = work.key, work.definition
        if work.handle in self._records or not isinstance(key, InstanceKey):
            return
        stored = {clean_path(x.path) for x in definition.volume_mounts if x.volume or x.host_folder}
        mounts = [x for x in await self._next_mounts(key.guid) if clean_path(x.path) not in stored]
        record = SavedFilesRecord(
            process_guid=key.process_guid,
            domain=definition.domain,
            index=key.index,
            mounts=[each for each in mounts if not each.no_copy],
        )
        if record.mounts:
            await asyncio.to_thread(self._write, work.handle, record)
        self._records[work.handle] = record

    async def save(self, handle: str, backend: ContainerBackend, volume_lock: asyncio.Lock) -> None:
        """Save the recorded paths before the container is destroyed. The caller retries errors.

        Only the holder of `volume_lock` may create a volume's directory.
        """
        record = self._records.get(handle)
        if record is None or record.is_finished:
            return
        try:
            for number, mount in enumerate(record.mounts):
                copy = self._directory / handle / str(number)
                if await self._copy(handle, backend, mount.path, copy):
                    async with volume_lock:
                        await self._move(record, mount, copy)
        except (BackendError, DomainError, OSError) as error:
            self._problems[handle] = str(error)
            raise
        self._problems.pop(handle, None)
        record.is_finished = True
        is_set_aside = bool(record.mounts) and await asyncio.to_thread(self._finish, handle, record)
        if not is_set_aside:
            del self._records[handle]

    def alarms(self) -> Iterator[Alarm]:
        return islice(self._alarms(), _ALARMS_MAX)

    def _alarms(self) -> Iterator[Alarm]:
        for handle, record in [*self._records.items()]:
            instance = f"{record.process_guid}/{record.index}"
            if problem := self._problems.get(handle):
                yield Alarm(
                    kind="saved_files",
                    what=f"{instance} is down until its files are in their volume: {problem}",
                    fix="remove the cause, such as a full disk. The cell then continues",
                    domain=record.domain,
                )
            for number, mount in enumerate(record.mounts if record.is_finished else ()):
                if (copy := self._directory / handle / str(number)).exists():
                    yield Alarm(
                        kind="saved_files",
                        what=f"{copy} has the files that {instance} had in {mount.path}, because "
                        f"volume {mount.volume} has other versions, or is not writable here",
                        fix="copy the files that you need, and then delete the directory",
                        command=f"rm -r {shlex.quote(str(copy.parent))}",
                        domain=record.domain,
                        is_warning=True,
                    )

    async def _copy(self, handle: str, backend: ContainerBackend, path: str, copy: Path) -> bool:
        """Return whether there is a copy. Files that the image also has need none."""
        from diegod.rootfs.merging import has_changes  # not on Windows

        if isinstance(backend, CopiesDirectories) and not await asyncio.to_thread(copy.exists):
            partial = copy.with_suffix(".partial")
            await asyncio.to_thread(shutil.rmtree, partial, ignore_errors=True)
            await backend.copy_directory(handle, path, partial)
            image = next((each.root for each in self._images_of(handle)), None)

            def complete() -> None:
                if partial.exists() and has_changes(partial, image, path):
                    sync_file_system(partial)
                    partial.rename(copy)
                shutil.rmtree(partial, ignore_errors=True)

            await asyncio.to_thread(complete)
        return await asyncio.to_thread(copy.exists)

    async def _move(self, record: SavedFilesRecord, mount: VolumeMount, copy: Path) -> None:
        from diegod.rootfs.merging import merge_into_volume

        if mount.read_only or mount.subpath:
            return
        index = record.index if mount.per_instance else 0
        try:
            given = await self._volumes.directory(mount.volume, index, record.domain)
        except DomainError as error:
            if error.reason in _REJECTIONS:
                return
            raise
        if await asyncio.to_thread(merge_into_volume, copy, given.path):
            await asyncio.to_thread(sync_file_system, given.path)
            await self._volumes.begin({mount.path: given})
            await asyncio.to_thread(shutil.rmtree, copy, ignore_errors=True)

    def _finish(self, handle: str, record: SavedFilesRecord) -> bool:
        """Return whether a copy is set aside."""
        if has_copy := any(each.name.isdigit() for each in (self._directory / handle).glob("*")):
            self._write(handle, record)
        else:
            shutil.rmtree(self._directory / handle, ignore_errors=True)
        return has_copy

    def _write(self, handle: str, record: SavedFilesRecord) -> None:
        self._directory.mkdir(mode=0o700, exist_ok=True)  # a copy can have setuid programs
        (self._directory / handle).mkdir(exist_ok=True)
        write_atomically(self._directory / handle / _RECORD, record.SerializeToString(), sync=True)
