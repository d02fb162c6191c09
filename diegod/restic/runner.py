"""Runs restic commands on one repository. Every failure is a ResticError."""

import asyncio
import json
import os
import re
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from diegod.models.backups.destinations import CLUSTER_REPOSITORY, is_directory
from diegod.restic.errors import ResticError, ResticFault, failure_of, summary_of
from diegod.restic.invocation import command_for, environment_for
from diegod.v1.backup_pb2 import BackupDestination
from diegod.world.async_programs import run_program_async
from diegod.world.programs import ProgramTimeoutError, Silence

#: restic retries an unreachable server for up to 15 minutes.
OPEN_TIMEOUT_S = 45.0
#: The lock of a process that died on another machine expires after 30 minutes.
_LOCK_WAIT_S = 35 * 60.0
_LOCK_RETRY_S_MAX = 20.0


@dataclass(frozen=True)
class ResticSnapshot:
    id: str
    taken_at_s: float
    tags: Sequence[str]

    def values(self, name: str) -> list[str]:
        """Return the values of the tags NAME=VALUE."""
        return [tag.partition("=")[2] for tag in self.tags if tag.startswith(f"{name}=")]

    def value(self, name: str) -> str:
        return next(iter(self.values(name)), "")


@dataclass(frozen=True)
class Restic:
    repository: BackupDestination
    cache: Path | None = None
    lock_wait_s: float = _LOCK_WAIT_S

    async def run(
        self, *arguments: str, cwd: Path | None = None, timeout_s: float | None = None
    ) -> bytes:
        """Return the output. Removes stale locks, and waits for others. Cancelling stops restic."""
        waited_s = 0.0
        while True:
            try:
                return await self._run_once(arguments, cwd, timeout_s)
            except ResticError as error:
                if error.fault is not ResticFault.LOCKED or waited_s > self.lock_wait_s:
                    raise
            await self._run_once(["unlock"], None, OPEN_TIMEOUT_S)
            pause_s = min(_LOCK_RETRY_S_MAX, waited_s + 0.5)
            await asyncio.sleep(pause_s)
            waited_s += pause_s

    async def version(self) -> tuple[int, ...]:
        numbers = re.findall(rb"\d+", await self.run("version", timeout_s=OPEN_TIMEOUT_S))
        return tuple(map(int, numbers[:2]))

    async def open(self) -> None:
        """Check that the repository exists and accepts the password."""
        await self.run("cat", "config", "--no-lock", timeout_s=OPEN_TIMEOUT_S)

    async def create_if_missing(self) -> None:
        """Two machines must not create the same repository concurrently."""
        try:
            await self.open()
        except ResticError as error:
            if error.fault is not ResticFault.NO_REPOSITORY:
                raise
            await asyncio.to_thread(self._require_mounted)
            await self.run("init", timeout_s=2 * OPEN_TIMEOUT_S)

    async def snapshots(self, *filters: str) -> list[ResticSnapshot]:
        """Return the snapshots, oldest first. `filters`: options such as --tag."""
        output = await self.run("snapshots", "--json", "--no-lock", *filters)
        try:
            found = [
                ResticSnapshot(
                    each["id"],
                    datetime.fromisoformat(each["time"]).timestamp(),
                    each.get("tags") or (),
                )
                for each in json.loads(output.splitlines()[-1]) or ()
            ]
        except (ValueError, LookupError, TypeError):
            raise ResticError("restic snapshots printed an invalid list") from None
        return sorted(found, key=lambda each: each.taken_at_s)

    async def back_up(self, directory: Path, tags: Sequence[str], *options: str) -> str:
        """Store the contents of a directory. Returns the first 8 digits of the snapshot's id."""
        tagged = [f"--tag={tag}" for tag in tags]
        output = await self.run("backup", "--json", "-q", *tagged, *options, ".", cwd=directory)
        for line in reversed(output.splitlines()):
            with suppress(ValueError, KeyError, TypeError):
                return str(json.loads(line)["snapshot_id"])[:8]
        raise ResticError("restic backup reported no snapshot")

    def _require_mounted(self) -> None:
        """A repository in an empty mount point would be lost together with its machine."""
        path = Path(self.repository.address)
        if not is_directory(self.repository) or path.name == CLUSTER_REPOSITORY:
            return
        if not os.path.isdir(path.with_name(CLUSTER_REPOSITORY)):
            raise ResticError(
                f"{path.parent} does not contain the cluster's backups on this machine: mount the "
                "same shared directory there on every machine"
            )

    async def _run_once(
        self, arguments: Sequence[str], cwd: Path | None, timeout_s: float | None
    ) -> bytes:
        try:
            with tempfile.TemporaryDirectory(prefix="diegod-restic-") as private:
                done = await run_program_async(
                    [*command_for(self.repository, Path(private), self.cache), *arguments],
                    timeout_s or Silence(),
                    env=environment_for(self.repository),
                    cwd=cwd,
                    start_new_session=True,
                    interrupts_first=True,  # before 0.17, only SIGINT makes it remove its lock
                )
        except ProgramTimeoutError as error:
            why = summary_of(error.stderr) or "check the network and the server"
            what = f"restic did not succeed within {timeout_s:.0f} s" if timeout_s else error
            raise ResticError(f"{what}: {why}") from None
        except OSError as error:
            raise ResticError(f"cannot run restic: {error}") from None
        if done.status:
            raise failure_of(arguments[0], done.status, done.stdout, done.stderr)
        return done.stdout
