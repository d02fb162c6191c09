"""Keeps a role's list of BBS endpoints current, because the configured members may be gone.

The role polls for the members and saves them for its next start.
"""

import asyncio
import math
from collections.abc import Sequence
from pathlib import Path

import structlog

from diegod.models.errors import DomainError, Reason
from diegod.process.statuses import PERMANENT_FAILURE, StartError
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods.cluster import MachineApi
from diegod.rpc.revocation import CallerRules
from diegod.security.errors import SecurityError
from diegod.security.files import PUBLIC, write_over
from diegod.v1.machine_pb2 import ListEndpointsRequest

_log = structlog.get_logger("endpoints")

_FILE = "endpoints"
_POLL_EVERY_S = 30.0
_CHECK_LEADER_EVERY_S = 2.0


def known_endpoints(configured: Sequence[str], directory: Path) -> list[str]:
    """Return the BBS endpoints saved by the last poll, followed by the other configured ones.

    The saved endpoints come first, because the configured members may have been replaced.
    """
    try:
        saved = (directory / _FILE).read_text("utf-8").split()
    except (OSError, UnicodeDecodeError):
        saved = []
    return list(
        dict.fromkeys([*(each for each in configured if each in saved), *saved, *configured])
    )


def endpoints_file(directory: Path) -> Path:
    return directory / _FILE


def forget_endpoints(directory: Path) -> None:
    (directory / _FILE).unlink(missing_ok=True)


async def poll_endpoints(
    cluster: ClusterClient, directory: Path, caller_rules: CallerRules | None = None
) -> None:
    """Poll for the members until cancelled. Raise StartError if this machine was removed.

    Each reply also updates `caller_rules`, so that the role's own server rejects removed machines.
    """
    written: Sequence[str] = ()
    while True:
        try:
            reply = await MachineApi.LIST_ENDPOINTS.call(cluster, ListEndpointsRequest())
            cluster.know(reply.endpoints)
            if caller_rules is not None:
                caller_rules.know(reply.removed_machines, reply.has_users)
            if reply.endpoints != written and directory.is_dir():
                write_over(directory / _FILE, "\n".join(reply.endpoints).encode(), PUBLIC)
                written = list(reply.endpoints)
        except DomainError as error:
            if error.reason is Reason.MACHINE_REMOVED:
                raise StartError(f"{error.message}.", PERMANENT_FAILURE) from None
            _log.debug("endpoints.unknown", why=error.message)
        except SecurityError as error:
            _log.warning("endpoints.save_failed", why=error.message)
        await _wait_for_next_poll(cluster)


async def _wait_for_next_poll(cluster: ClusterClient) -> None:
    """Wait for the poll interval, or until the client is redirected to an unknown leader.

    An unknown leader means that the members are changing, so the known ones may be gone soon.
    """
    before = cluster.leader_address
    for _ in range(math.ceil(_POLL_EVERY_S / _CHECK_LEADER_EVERY_S)):
        await asyncio.sleep(min(_POLL_EVERY_S, _CHECK_LEADER_EVERY_S))
        if cluster.leader_address not in (before, *cluster.addresses):
            cluster.know([cluster.leader_address, *cluster.addresses])
            return
