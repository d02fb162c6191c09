"""Reads and sets the properties of network interfaces that Docker has no option for."""

import json
from contextlib import suppress

from diegod.contracts.backend import BackendError

from diegod_docker.host_commands import run

#: Addresses for documentation, which have the same route as the internet. Nothing is sent to them.
_OUTSIDE = ("203.0.113.1", "2001:db8::1")


async def uplink_mtu() -> int | None:
    """Return the MTU of the host's route to the internet, or None if it has no such route."""
    for address in _OUTSIDE:
        with suppress(BackendError):
            [route] = json.loads(await run("ip", "-j", "route", "get", address))
            [link] = json.loads(await run("ip", "-j", "link", "show", "dev", route["dev"]))
            return int(link["mtu"])
    return None


async def enable_hairpin(bridge: str) -> None:
    """Let each container on the bridge reach itself through its service's virtual IP.

    With br_netfilter, which Docker loads, the kernel bridges such a packet back to the port that it
    came from. A bridge does that only in hairpin mode.
    """
    for port in await _ports_without_hairpin(bridge):
        try:
            await run("ip", "link", "set", "dev", port, "type", "bridge_slave", "hairpin", "on")
        except BackendError:
            if port in await _ports_without_hairpin(bridge):  # otherwise its container has exited
                raise


async def _ports_without_hairpin(bridge: str) -> list[str]:
    ports = json.loads(await run("ip", "-j", "-d", "link", "show", "master", bridge))
    return [
        port["ifname"]
        for port in ports
        if port and not port["linkinfo"]["info_slave_data"]["hairpin"]
    ]
