"""Describes a missing WireGuard handshake, with its likely cause and fix. Pure."""

from collections.abc import Collection, Sequence

from diegod.models.network.encryption import WIREGUARD_BLOCKED
from diegod.v1.cluster_pb2 import Alarm

_NAMED_MAX = 10


def handshake_alarm(
    kind: str, hosts: Sequence[str], keyed: Collection[str], port: int, error: str
) -> Alarm:
    """`keyed`: the hosts that have a key. `error`: why this machine has no interface, or ""."""
    is_blocked = kind == WIREGUARD_BLOCKED
    if error:
        why, fix = error, ""
    elif keyless := [each for each in hosts if each not in keyed]:
        kind = "mesh_mismatch" if is_blocked else kind
        why = f"there is no WireGuard key for {_named(keyless)}"
        fix = (
            "upgrade diegod there, and remove network.mesh and network.vxlan_over_public from its "
            "own settings"
        )
    else:
        why = "there is no WireGuard handshake"
        fix = (
            f"allow UDP port {port} between the machines, also in the provider's firewall, and "
            "check that each has the packages wireguard-tools and wireguard-go"
        )
    result = "blocked" if is_blocked else "not encrypted"
    what = f"container traffic to {_named(hosts)} is {result}: {why}"
    # For 0.6 only: its clients stop an upgrade at any alarm that is not a warning.
    return Alarm(kind=kind, what=what, fix=fix, is_warning=not is_blocked)


def _named(hosts: Sequence[str]) -> str:
    more = f" and {len(hosts) - _NAMED_MAX} more" if len(hosts) > _NAMED_MAX else ""
    return ", ".join(hosts[:_NAMED_MAX]) + more
