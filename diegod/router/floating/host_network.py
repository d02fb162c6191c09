"""Reads and changes the host's addresses for a floating address. Blocking."""

import json
from collections.abc import Mapping, Sequence
from ipaddress import ip_address, ip_network
from typing import Any

from diegod.models.network.floating import is_floating
from diegod.world.background import find_program
from diegod.world.programs import output_of

_TIMEOUT_S = 10.0
_PACKAGES = {"ip": "iproute2", "nft": "nftables", "keepalived": "keepalived"}
CHOOSE_ANOTHER = "set router.floating_addresses to an unused address"


class FloatingError(Exception):
    """Why this router cannot hold an address. `fix` and `command` are those of an alarm."""

    def __init__(self, why: str, fix: str = "", command: str = "") -> None:
        super().__init__(why)
        self.fix = fix
        self.command = command


def require_program(name: str) -> str:
    if (path := find_program(name)) is None:
        raise FloatingError(
            f"{name} is not installed", command=f"apt-get install {_PACKAGES[name]}"
        )
    return path


def run_program(name: str, *arguments: str, text: str = "") -> str:
    """Return the output. Raises FloatingError."""
    return output_of([require_program(name), *arguments], FloatingError, _TIMEOUT_S, given=text)


def assignments(address: str) -> dict[str, bool]:
    """Return the interfaces that have the address, and whether it is floating there."""
    return {
        link["ifname"]: is_floating(entry)
        for link in json.loads(run_program("ip", "-j", "address", "show", "to", address))
        for entry in link.get("addr_info", ())
        if entry
    }


def release(address: str) -> None:
    for interface, is_floating_there in assignments(address).items():
        if is_floating_there:
            run_program("ip", "address", "delete", str(ip_network(address)), "dev", interface)


def routes_to(address: str) -> list[dict[str, Any]]:
    family = f"-{ip_address(address).version}"
    return list(
        json.loads(run_program("ip", "-j", family, "route", "show", "match", address) or "[]")
    )


def choose_interface(address: str, routes: Sequence[Mapping[str, Any]], configured: str) -> str:
    """Return the configured interface, or the one whose network contains the address. Pure."""
    if any(route.get("gateway") == address for route in routes):
        raise FloatingError("it is the address of this machine's gateway", CHOOSE_ANOTHER)
    if configured:
        return configured
    attached = [
        (network.prefixlen, str(route["dev"]))
        for route in routes
        if route["dst"] != "default" and "dev" in route and "gateway" not in route
        if (network := ip_network(route["dst"])).num_addresses > 1
    ]
    if not attached:
        raise FloatingError(
            "it is in none of this machine's networks",
            "correct router.floating_addresses, or set router.floating_interface",
        )
    return max(attached, key=lambda each: each[0])[1]
