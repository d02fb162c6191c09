"""Runs `nft`, `ip` and `systemctl` on the host, or in a container's network namespace."""

import asyncio
import subprocess
from collections.abc import Sequence

from diegod.contracts.backend import BackendError
from diegod.world.background import find_program

_TIMEOUT_S = 60.0
_PACKAGES = {"nft": "nftables", "ip": "iproute2", "nsenter": "util-linux", "systemctl": "systemd"}


def path_of(program: str) -> str:
    path = find_program(program)
    if path is None:
        raise BackendError(
            f"{program} not found in PATH. On Debian: apt-get install {_PACKAGES[program]}"
        )
    return path


async def run(program: str, *arguments: str, text: str = "", fds: Sequence[int] = ()) -> str:
    """Run a program with `text` as its input, and return its output. Raises BackendError."""
    try:
        done = await asyncio.to_thread(
            subprocess.run,
            [path_of(program), *arguments],
            input=text,
            capture_output=True,
            text=True,
            timeout=_TIMEOUT_S,
            pass_fds=fds,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise BackendError(f"cannot run {program}: {error}") from None
    if done.returncode:
        raise BackendError(f"{program} failed: " + done.stderr.partition("\n")[0])
    return done.stdout


async def nft(commands: str, *options: str) -> str:
    return await run("nft", *options, "-f", "-", text=commands)
