"""Runs `runsc`, gVisor's OCI runtime."""

import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

from diegod.backends.oci import OciRuntime, Process, spawn, wait_for_exit
from diegod.contracts.backend import BackendError

#: A file in the bundle. If it exists, the container's root file system is read-only.
READ_ONLY_MARKER = "read-only"

_FLAGS = (
    "--network=sandbox",  # gVisor's own network stack
    # The cell reads and writes the container's files from the host, so gVisor must not cache them.
    "--overlay2=none",
    "--file-access=shared",
    # No --oci-seccomp: it fails clone3 with EPERM instead of ENOSYS, so glibc creates no threads.
)
#: Runs in the bundle. The host's own mounts stay writable, because the cell renews files in /etc.
#: With `root.readonly`, gVisor would also apply it to the volumes, which are mounted below.
_BEFORE_CREATE = f"""
protect() {{ "$0" mount -o remount,bind,ro,nosuid,nodev "$1"; }}
protect rootfs/dev && {{ [ ! -e {READ_ONLY_MARKER} ] || protect rootfs; }} && exec "$@"
"""
#: runsc copies only the interfaces that are up, and a container without a network has a new `lo`.
#: It then removes their addresses, and so rejects the host's namespace. Release 20240729 identifies
#: that by a file in /proc/sys that newer kernels have in every namespace (gVisor issue 10704).
#: `Runsc.start` compares the namespaces instead, and hides the file.
_BEFORE_START = """
pid=$1; shift
inside() { "$0" nsenter -t "$pid" -n "$0" "$@"; }
inside ip link set lo up && inside mount -t tmpfs none /proc/sys/net/core && exec "$@"
"""


@dataclass(frozen=True)
class Runsc(OciRuntime):
    name: ClassVar[str] = "runsc"
    stores_environment: ClassVar[bool] = True

    busybox: str

    def options(self, log: Path) -> list[str]:
        return [*super().options(log), *_FLAGS]

    def create_command(self, log: Path, *, user_namespace: bool) -> list[str]:
        return [*self._with_own_mounts(_BEFORE_CREATE), self.path, *self.options(log)]

    async def start(self, handle: str, process: Process, log: Path) -> None:
        try:
            is_host = os.path.samefile(f"/proc/{process.pid}/ns/net", "/proc/thread-self/ns/net")
        except OSError:
            raise BackendError("gVisor exited before the container's command started") from None
        if is_host:
            raise BackendError("gVisor cannot use the host's network")
        before = [*self._with_own_mounts(_BEFORE_START), str(process.pid)]
        await self.run("start", [handle], log, before)

    def _with_own_mounts(self, script: str) -> list[str]:
        """Return a command that runs a script in a new mount namespace, with busybox as `$0`."""
        return [self.busybox, "unshare", "-m", self.busybox, "sh", "-c", script, self.busybox]

    def waits_for_start(self, handle: str, process: Process) -> bool:
        return self._state(handle).get("status") == "created"

    def handles(self) -> list[str]:
        return sorted({each.name.partition("_sandbox:")[0] for each in self.root.glob("*.state")})

    def knows(self, handle: str) -> bool:
        return self._state_file(handle).exists()

    def gofer_pid(self, handle: str) -> int:
        """Return the PID of the process that serves the container's files to its kernel, or 0."""
        return int(self._state(handle).get("goferPid", 0))

    def _state_file(self, handle: str) -> Path:
        return self.root / f"{handle}_sandbox:{handle}.state"

    def _state(self, handle: str) -> dict[str, Any]:
        """Read the state directly: `runsc state` would take 20 ms, and the cell needs it often."""
        try:
            return dict(json.loads(self._state_file(handle).read_bytes()))
        except (FileNotFoundError, ValueError):  # runsc is rewriting it, after the start
            return {}

    async def signal(self, handle: str, number: int, pid: int = 0) -> None:
        """Signal the main process, or the one with this PID in the container, unless it exited."""
        target = [f"--pid={pid}"] if pid else []
        command = [self.path, *self.options(Path(os.devnull)), "kill", *target, handle, str(number)]
        await wait_for_exit(spawn(command))
