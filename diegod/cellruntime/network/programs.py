"""Runs the programs that configure the kernel's network: nft, ip, bridge and conntrack."""

import asyncio
from collections.abc import Sequence

from diegod.contracts.backend import BackendError
from diegod.world import background
from diegod.world.programs import output_of

#: Program -> the Debian package that has it.
PACKAGES = {"nft": "nftables", "ip": "iproute2", "bridge": "iproute2", "conntrack": "conntrack"}


class NetworkError(BackendError):
    """The cell could not configure its network. The message says what failed, and why."""


def require(program: str) -> str:
    """Return the program's path. Raises NetworkError."""
    path = background.find_program(program)
    if path is None:
        raise NetworkError(
            f"{program} is not in PATH. On Debian: apt-get install {PACKAGES[program]}"
        )
    return path


def run_blocking(program: str, arguments: Sequence[str], stdin: str = "") -> str:
    """Return the program's output. Raises NetworkError with the first line of its error."""
    return output_of([require(program), *arguments], NetworkError, given=stdin)


async def run(program: str, arguments: Sequence[str], stdin: str = "") -> str:
    """The same as `run_blocking`, in a thread."""
    return await asyncio.to_thread(run_blocking, program, arguments, stdin)
