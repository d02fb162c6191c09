"""Runs an OCI runtime through the command line that runc, crun, runsc and others share.

Every command gets `--log FILE --log-format json`. The last error in that log is reported to the
user.
"""

import json
import os
import re
import shutil
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from diegod.contracts.backend import BackendError
from diegod.oci import processes
from diegod.oci.procfs import Process

#: An entry of the log. runc writes it on one line, and newer versions of crun on several.
_LOG_ENTRY = re.compile(r"^\{(?:.+|(?:\n[ \t].*)*\n\})", re.MULTILINE)


@dataclass(frozen=True)
class OciRuntime(ABC):
    """An OCI runtime's executable and state. A subclass overrides what differs."""

    name: ClassVar[str]  # for messages
    #: Its state includes each container's environment, so `OciBackend` mounts a tmpfs at `root`.
    stores_environment: ClassVar[bool] = False
    #: Environment variables for `create`.
    create_environment: ClassVar[Mapping[str, str]] = {}

    path: str
    root: Path  # the runtime's state directory, which has only this owner's containers

    def options(self, log: Path) -> list[str]:
        """Return the global options, which precede the subcommand. conmon passes them too."""
        return ["--root", str(self.root), "--log", str(log), "--log-format", "json"]

    def create_command(self, log: Path, *, user_namespace: bool) -> list[str]:
        """Return the command to which conmon appends `create` and its arguments."""
        return [self.path, *self.options(log)]

    def is_installed(self) -> bool:
        """Return whether the executable still exists."""
        return os.path.isabs(self.path) and os.access(self.path, os.X_OK)

    def error(self, message: str, program: str = "") -> BackendError:
        """Convert the runtime's error message. `program` is the command that it tried to run."""
        return BackendError(f"{self.name}: {' '.join(message.split())}")

    async def start(self, handle: str, process: Process, log: Path) -> None:
        """Start the command of a created container. `process` is its first one on the host."""
        await self.run("start", [handle], log)

    @abstractmethod
    def waits_for_start(self, handle: str, process: Process) -> bool:
        """Return whether the command of a created container has not started yet."""

    async def delete(self, handle: str, log: Path) -> None:
        """Remove the runtime's state of a container that is running, exited or partly created."""
        if self.is_installed():
            await self.run("delete", ["--force", handle], log)
        else:  # the caller kills the processes and removes the cgroup
            shutil.rmtree(self.root / handle, ignore_errors=True)

    async def bundle(self, handle: str) -> Path | None:
        """Return the bundle path from the runtime's state, or None for an unknown handle."""
        if not self.is_installed():
            return None
        result = await processes.run([self.path, "--root", str(self.root), "state", handle])
        if result.status != 0:
            return None
        return Path(json.loads(result.output)["bundle"])

    def handles(self) -> list[str]:
        """Return the containers that have state in `root`."""
        if not self.root.is_dir():
            return []
        # crun has its own directories there, such as .cache and .empty-directory.
        return sorted(entry.name for entry in self.root.iterdir() if entry.name[0] != ".")

    def knows(self, handle: str) -> bool:
        """Return whether the container has state in `root`."""
        return (self.root / handle).exists()

    async def run(
        self, command: str, arguments: Sequence[str], log: Path, wrapper: Sequence[str] = ()
    ) -> str:
        """Run a subcommand, and return its output. Raise BackendError if it fails.

        `wrapper` is a command that gets the runtime's command line as further arguments.
        """
        argv = [*wrapper, self.path, *self.options(log), command, *arguments]
        finished = await processes.run(argv)
        if finished.status != 0:
            why = last_error(log) or finished.output.strip()
            raise self.error(why or f"{self.name} {command} exited with status {finished.status}")
        return finished.output


def last_error(log: Path) -> str:
    """Return the last error message in runc's log, or "" if there is none."""
    try:
        entries = _LOG_ENTRY.findall(log.read_text(errors="replace"))
    except FileNotFoundError:
        return ""
    for text in reversed(entries):
        try:
            entry = json.loads(text)
        except ValueError:
            continue
        if entry.get("level") in ("error", "fatal"):
            return str(entry.get("msg", ""))
    return ""
