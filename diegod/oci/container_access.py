"""Attaches to containers, and reads their files, logs and usage."""

import asyncio
import stat
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from diegod.contracts.backend import (
    BackendError,
    SecretFile,
)
from diegod.contracts.exec import FileAccess, StandardStreams, Usage
from diegod.contracts.log_format import LOG_FILE
from diegod.oci import private, rootfs, standard_input, usage, userns
from diegod.oci.conmon import Files
from diegod.oci.record import bundle_of
from diegod.oci.running import parent_command
from diegod.oci.state import OciState
from diegod.rootfs import within
from diegod.rootfs.volume_content import copy_directory


class OciAccess(OciState):
    def output_relay(self, handle: str) -> Sequence[str]:
        """Return a command that runs its further arguments, and ends their output when they exit.

        Use it for `keep_background`. It discards the later output of background processes.
        """
        return parent_command(self._ready.cgroups, self._names.container_cgroup(handle))

    async def attach(self, handle: str, streams: StandardStreams) -> standard_input.Attached:
        container, process = await self.running(handle), self._process(handle)
        if process is None:
            raise BackendError(f"container {handle} has just exited")
        address = self._names.sockets / self._names.socket(handle) / "attach"
        return await standard_input.attach(
            self._ready.conmon, container.bundle, process, address, streams
        )

    async def awaits_input(self, handle: str) -> bool:
        directory = self._records.directory(handle)
        return directory is not None and standard_input.is_waiting(bundle_of(directory))

    async def open_files(self, handle: str) -> FileAccess:
        container, process = await self.running(handle), self._process(handle)
        access = container.open_files(process) if process is not None else None
        if access is None:
            raise BackendError(f"container {handle} has just exited")
        return access

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        """Read a file from the root file system, which excludes mounts such as /dev and /proc."""
        directory = self._records.directory(handle)
        root = rootfs.rootfs_of(bundle_of(directory)) if directory else None
        if root is None or not root.is_mount():
            raise BackendError(
                f"cannot read {path}: container {handle} has no root file system on this cell"
            )
        try:
            return await asyncio.to_thread(within.read_beginning, root, path, bytes_max)
        except OSError as error:
            raise BackendError(f"cannot read {path}: {error.strerror}") from None

    async def copy_directory(self, handle: str, path: str, to: Path) -> None:
        directory, own = self._records.directory(handle), self._names.own_ids(handle)
        root = rootfs.rootfs_of(bundle_of(directory)) if directory else None
        ids = userns.OwnIds(own, self._state_dir / "owners") if own.exists() else userns.HostIds()
        if root is not None and root.is_mount() and stat.S_ISDIR(within.mode(root, path) or 0):
            await asyncio.to_thread(copy_directory, root, path, to, ids.chown_for_bind)

    async def renew_secrets(self, handle: str, files: Sequence[SecretFile]) -> bool:
        directory = self._records.directory(handle)
        return directory is not None and private.renew(bundle_of(directory), files)

    async def reopen_log(self, handle: str) -> None:
        directory = self._records.directory(handle)
        if directory is not None:
            await self._ready.conmon.reopen_log(Files(bundle_of(directory)), directory / LOG_FILE)

    async def usage(self, handles: Collection[str]) -> Mapping[str, Usage]:
        found = {}
        for handle in handles:
            cgroup = self._names.container_cgroup(handle)
            if measured := usage.read_usage(self._ready.cgroups, cgroup):
                found[handle] = measured
        return found

    async def written_mb(self, handle: str) -> int:
        directory = self._records.directory(handle)
        return await usage.written_mb(bundle_of(directory)) if directory is not None else 0
