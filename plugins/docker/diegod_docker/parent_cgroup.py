"""Manages the cgroup that contains all of a cell's Docker containers and limits their memory.

With dockerd's `systemd` cgroup driver it is a slice, and with `cgroupfs` it is a directory.
"""

import asyncio
from contextlib import suppress

from diegod.backends.parent_cgroup import limit_memory, remove_empty
from diegod.contracts.backend import BackendError

from diegod_docker import host_commands
from diegod_docker.engine import DockerEngine
from diegod_docker.names import DockerNames


class ParentCgroup:
    def __init__(self, engine: DockerEngine, names: DockerNames) -> None:
        self._engine = engine
        self._path = f"/diegod-docker-{names.short}"
        self._slice = f"diegod_docker_{names.short}.slice"  # a dash would nest it
        #: The value of `CgroupParent`. It is empty until the limit is set.
        self.name = ""

    async def limit(self, memory_mb: int) -> None:
        """Set the total memory limit. Raise BackendError on failure."""
        if await self._uses_systemd():
            limit = f"MemoryMax={memory_mb}M"
            await host_commands.run("systemctl", "set-property", "--runtime", self._slice, limit)
            self.name = self._slice
        else:
            await asyncio.to_thread(limit_memory, self._path, memory_mb)
            self.name = self._path

    async def remove(self) -> None:
        """Remove the cgroup. All containers must have been removed first."""
        if await self._uses_systemd():
            with suppress(BackendError):  # without systemctl, the limit was never set
                await host_commands.run("systemctl", "stop", self._slice)
                await host_commands.run("systemctl", "revert", self._slice)
        else:
            await asyncio.to_thread(remove_empty, self._path)

    async def _uses_systemd(self) -> bool:
        info = await self._engine.get("/info")
        return bool(info["CgroupDriver"] == "systemd")
