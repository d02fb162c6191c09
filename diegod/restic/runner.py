"""Runs restic commands on one repository. Every failure is a ResticError."""

import asyncio
import json
import os
import re
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import structlog

from diegod.models.backups.destinations import CLUSTER_REPOSITORY, is_directory
from diegod.models.hints.printable import one_line
from diegod.restic.errors import ResticError, ResticFault, failure_of, summary_of
from diegod.restic.invocation import command_for, environment_for
from diegod.v1.backup_pb2 import BackupDestination
from diegod.world.async_programs import run_program_async
from diegod.world.programs import ProgramTimeoutError, Silence

#: restic retries an unreachable server for up to 15 minutes.
OPEN_TIMEOUT_S = 45.0
#: The lock of a process that died on another machine expires after 30 minutes.
_LOCK_TTL = timedelta(minutes=30)
_LOCK_WAIT_S = 35 * 60.0
_LOCK_RETRY_S_MAX = 20.0
_FIRST_TO_KILL = ("choom", "-n", "1000", "--")

_log = structlog.get_logger("backup")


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
    #: Receives a description of the locks that a command waits for, and "" when it has finished.
    on_lock: Callable[[str], None] | None = None
    #: It runs without any set-up, so the kernel kills it before a workload if memory is short.
    is_local: bool = False

    async def run(
        self, *arguments: str, cwd: Path | None = None, timeout_s: float | None = None
    ) -> bytes:
        """Return the output. Removes stale locks, and waits for others. Cancelling stops restic."""
        waited_s, notice = 0.0, ""
        try:
            while True:
                try:
                    return await self._run_once(arguments, cwd, timeout_s)
                except ResticError as error:
                    if error.fault is not ResticFault.LOCKED or waited_s > self.lock_wait_s:
                        raise
                await self.remove_stale_locks()
                if waited_s and (latest := await self._lock_notice()) not in ("", notice):
                    notice = latest
                    _log.warning("backup.locked", why=notice)
                    if self.on_lock:
                        self.on_lock(notice)
                pause_s = min(_LOCK_RETRY_S_MAX, waited_s + 0.5)
                await asyncio.sleep(pause_s)
                waited_s += pause_s
        finally:
            if notice and self.on_lock:
                self.on_lock("")

    async def remove_stale_locks(self) -> None:
        """Remove expired locks, and those of this machine's processes that have exited."""
        await self._run_once(["unlock"], None, OPEN_TIMEOUT_S)

    async def version(self) -> tuple[int, ...]:
        numbers = re.findall(rb"\d+", await self.run("version", timeout_s=OPEN_TIMEOUT_S))
        return tuple(map(int, numbers[:2]))

    async def open(self) -> None:
        """Check that the repository exists and accepts the password."""
        await self.run("cat", "config", "--no-lock", timeout_s=OPEN_TIMEOUT_S)

    async def create_if_missing(self) -> None:
        """Create the repository if it is missing. Two machines must not do this concurrently."""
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

    async def _lock_notice(self) -> str:
        """Describe one lock. The result is empty if the lock was removed meanwhile."""
        with suppress(ResticError, ValueError, LookupError, TypeError):
            ids = await self._run_once(["list", "locks", "-q", "--no-lock"], None, OPEN_TIMEOUT_S)
            read = ["cat", "lock", min(ids.decode().split()), "-q", "--no-lock"]
            lock = json.loads(await self._run_once(read, None, OPEN_TIMEOUT_S))
            expiry = datetime.fromisoformat(lock["time"]).astimezone(UTC) + _LOCK_TTL
            return one_line(
                f"the backup waits for a repository lock of process {lock['pid']} on "
                f"{lock['hostname']}. If that process has died, the lock expires at "
                f"{expiry:%H:%M} UTC"
            )
        return ""

    def _require_mounted(self) -> None:
        """Raise ResticError if the shared backup directory is not mounted.

        A repository in an empty mount point would be lost together with its machine.
        """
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
                command = command_for(self.repository, Path(private), self.cache)
                done = await run_program_async(
                    [*_FIRST_TO_KILL * self.is_local, *command, *arguments],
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
