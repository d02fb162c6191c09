"""Runs `nft`, `ip` and `systemctl` on the host, or in a container's network namespace."""

import asyncio
from collections.abc import Sequence

from diegod.contracts.backend import BackendError
from diegod.world.background import find_program
from diegod.world.programs import output_of

_PACKAGES = {"nft": "nftables", "ip": "iproute2", "nsenter": "util-linux", "systemctl": "systemd"}


def path_of(program: str) -> str:
    path = find_program(program)
    if path is None:
        raise BackendError(
            f"{program} not found in PATH. On Debian: apt-get install {_PACKAGES[program]}"
        )
    return path


async def run(program: str, *arguments: str, text: str = "", fds: Sequence[int] = ()) -> str:
    """Run a command with `text` as input, and return its output. Raise BackendError on failure."""
    command = [path_of(program), *arguments]
    return await asyncio.to_thread(output_of, command, BackendError, given=text, pass_fds=fds)


async def nft(commands: str, *options: str) -> str:
    return await run("nft", *options, "-f", "-", text=commands)
