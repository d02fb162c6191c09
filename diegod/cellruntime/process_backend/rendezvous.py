"""Locates the Unix socket of a cell's supervisor, and starts a supervisor.

An agent finds the supervisor only by this socket, so it also finds a supervisor that an earlier
release started. The protocol is in `client` and `line_server`.
"""

import hashlib
import os
import sys
from pathlib import Path
from subprocess import DEVNULL

import diegod
from diegod.contracts.backend import BackendError
from diegod.world.async_programs import run_program_async

#: A portable length limit for a Unix socket path (macOS allows 104 bytes, including the NUL).
_PATH_MAX = 100

#: The interpreter arguments that run the supervisor.
SUPERVISOR = ("-m", "diegod.cellruntime.process_backend.supervisor")
SUPERVISOR_LOG = "supervisor.log"


def socket_path(cell: Path) -> Path:
    """Return the socket's path: in the cell's directory, or under /tmp if that is too long."""
    preferred = cell / "supervisor.sock"
    if len(os.fsencode(preferred)) <= _PATH_MAX:
        return preferred
    name = hashlib.sha256(os.fsencode(cell)).hexdigest()[:16]
    # Do not use tempfile: an agent started with another TMPDIR must find the same path.
    return Path(f"/tmp/diegod-{os.geteuid()}-{name}/sock")  # noqa: S108


def make_private(directory: Path) -> None:
    """Create a directory that only this user can enter, or verify an existing one."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    found = directory.lstat()
    if found.st_uid != os.geteuid() or found.st_mode & 0o077 or directory.is_symlink():
        raise BackendError(
            f"{directory} must be a directory owned by uid {os.geteuid()} with mode 0700: remove it"
        )


async def launch_supervisor(cell: Path) -> None:
    """Start a supervisor for the cell, unless one is already running."""
    socket = socket_path(cell)
    make_private(cell)
    make_private(socket.parent)
    command = [sys.executable, "-P", "-X", "utf8", *SUPERVISOR]
    command += ["--socket", str(socket), "--directory", str(cell)]
    done = await run_program_async(command, 120.0, env=_environment(), cwd=cell, stdout=DEVNULL)
    if done.status:
        last = (done.error_text.splitlines() or ["no message"])[-1]
        raise BackendError(f"the process supervisor did not start: {last}")


def _environment() -> dict[str, str]:
    """Return a minimal environment, in which the supervisor imports this same diegod package."""
    home = str(Path(diegod.__file__).parent.parent)
    return {"PATH": os.environ.get("PATH", os.defpath), "PYTHONPATH": home}
