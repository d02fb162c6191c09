"""Follows the change to WireGuard after an upgrade, which the machines make automatically.

For 0.6 only: by default, it does not encrypt the traffic between public addresses.
"""

from typing import TYPE_CHECKING

from diegod.cli.terminal.session import Session
from diegod.models.hints.printable import one_line
from diegod.models.network.encryption import UNENCRYPTED
from diegod.v1.record_pb2 import PeerProblem
from diegod.views.cluster_health import ClusterHealth, read_health
from diegod.views.handshakes import await_handshakes

if TYPE_CHECKING:
    from diegod.client import Client


async def await_encryption(
    session: Session, client: "Client", before: ClusterHealth, wait_s: float
) -> None:
    """Wait for the handshakes. A missing one does not fail the upgrade: the traffic continues."""
    if not (_is_plain(before) or _is_plain(await read_health(client))):
        return
    session.say("container traffic between public addresses: waiting for WireGuard handshakes")
    missing = await await_handshakes(session.patient(client), session.clock, wait_s)
    for line in missing:
        session.say(f"warning: {one_line(line)}")
    if missing:
        session.say(
            "that traffic continues in plain text, and diegod status --check fails. It changes to "
            "WireGuard automatically once this is fixed"
        )
    elif _is_plain(await read_health(client)):
        session.say("warning: some of that traffic is still not encrypted. Run diegod status")
    else:
        session.say("container traffic between public addresses now uses WireGuard")


def _is_plain(health: ClusterHealth) -> bool:
    return any(each.kind == UNENCRYPTED for each in health.status.bbs.known_alarms) or any(
        each.cause == PeerProblem.PUBLIC_ADDRESSES for each in health.network.problems
    )
