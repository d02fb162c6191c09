"""Finds the addresses of a machine that is set up over SSH, and records them in the cluster."""

import asyncio
import re
import socket
from contextlib import suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import machines_of
from diegod.cli.terminal.session import Session
from diegod.models.errors import DomainError, Reason
from diegod.models.settings.keys import PUBLIC_ADDRESS, SSH
from diegod.views.cluster_health import read_health

if TYPE_CHECKING:
    from diegod.client import Client


async def dialled_address(machine: MachineInstaller) -> str:
    """Return the address that ssh connects to, or "". Behind NAT, the server does not know it.

    A name is resolved here, because the server's /etc/hosts may map it to a loopback address.
    """
    name = (await machine.shell.connection()).hostname
    found: list[str] = []
    with suppress(OSError, UnicodeError):  # only a jump host may know the name
        entries = await asyncio.get_running_loop().getaddrinfo(name, None, type=socket.SOCK_STREAM)
        found = sorted((str(each[4][0]) for each in entries), key=lambda each: ":" in each)
    known = filter(None, (*found, machine.facts["server_address"]))
    return next((each for each in known if not ip_address(each).is_loopback), "")


async def private_address(machine: MachineInstaller, public: str) -> str:
    """Return the machine's own address if `public` is that of a NAT in front of it, or ""."""
    route = (await machine.shell.run('ip route get "$1"', public)).stdout
    # The machine's own address has a "local" route.
    found = re.search(rf"(?m)^{re.escape(public)} .*\bsrc (\S+)", route)
    return found[1] if found else ""


async def remember(
    session: Session, client: "Client", machine: MachineInstaller, name: str, dialled: str
) -> None:
    """Store the machine's SSH destination and public address in the cluster.

    A destination at the machine's recorded address follows later changes of that address.
    """
    known = machines_of(await read_health(client)).get(name)
    recorded, destination = known.host if known else "", machine.shell.destination
    is_inside = recorded in ("", dialled) and not await private_address(machine, dialled)
    public = "" if is_inside else dialled
    if recorded and is_inside and destination.endswith(f"@{recorded}"):
        destination = destination.removesuffix(recorded)
    await _store(session, client, f"{SSH}{name}", destination)
    await _store(session, client, f"{PUBLIC_ADDRESS}{name}", public)


async def forget(session: Session, client: "Client", name: str) -> None:
    for prefix in (SSH, PUBLIC_ADDRESS):
        await _store(session, client, f"{prefix}{name}", "")


async def _store(session: Session, client: "Client", key: str, value: str) -> None:
    """Store an address setting. Only admins can, and the cluster rejects an invalid value."""
    try:
        old = "".join(value for row in await client.settings.list(key) for value in row.values)
        if value and value != old:
            await client.settings.set(key, [value], cause="diegod machine")
            if old:
                session.say(f"changed the cluster's setting {key} from {old} to {value}")
        elif old and not value:
            await client.settings.unset(key, cause="diegod machine")
    except DomainError as error:
        if error.reason not in (Reason.INVALID_REQUEST, Reason.PERMISSION_DENIED):
            raise
        if value:
            session.say(f"warning: the cluster has rejected the setting {key} = {value}")
