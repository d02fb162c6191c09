"""Two teams that compete for host names while the BBS is in trouble.

The promise: whatever leaders come and go, no host name ever has routes of both domains.
"""

import asyncio
from typing import TYPE_CHECKING

from diegod.models.errors import DomainError, Reason
from diegod.rpc.client import ClusterClient
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import Change
from diegod.v1.user_pb2 import SetUserRequest, User

if TYPE_CHECKING:
    from tests.sim.bbs import Bbs

TEAMS = ("shop", "blog")
_HOSTNAMES = ("a.test", "b.test", "c.test")
_THINK_S = 0.4


async def add_users(client: ClusterClient, admins: list[str]) -> None:
    """The teams' operators, and everyone else as an admin."""
    users = [SetUserRequest(name=name, role=User.ADMIN) for name in admins]
    users += [SetUserRequest(name=name, role=User.OPERATOR, domains=[name]) for name in TEAMS]
    for request in users:
        while True:
            try:
                await client.call("diegod.v1.UserService/Set", request, 6.0)
                break
            except DomainError:  # there is no leader yet, or the format is not raised yet
                await asyncio.sleep(0.1)


async def compete(bbs: "Bbs", team: str, client: ClusterClient) -> None:
    """Move the team's one route from host name to host name, on a path of its own."""
    chance = bbs.chance(team)
    while not bbs.is_over:
        await asyncio.sleep(chance.expovariate(1 / _THINK_S))
        definition = LrpDefinition(process_guid=team, domain=team, rootfs="preloaded:busybox")
        definition.action.run.path = "/bin/true"
        definition.ports.add(container_port=80)
        definition.routes.http.add(hostname=chance.choice(_HOSTNAMES), path=f"/{team}")
        try:
            await client.call(
                "diegod.v1.LrpService/Desire", DesireLrpRequest(definition=definition), 6.0
            )
        except DomainError as error:
            bbs.counts["host names denied"] += error.reason is Reason.PERMISSION_DENIED


def shared_hostnames(feed: list[Change]) -> list[str]:
    """Each revision at which both teams had a route on one host name."""
    held: dict[str, set[str]] = {team: set() for team in TEAMS}
    found = []
    for change in feed:
        row = change.desired_lrp
        if row.process_guid in held:
            held[row.process_guid] = {route.hostname for route in row.routes.http}
            if both := set.intersection(*held.values()):
                found.append(f"both teams have {min(both)} at revision {change.revision}")
    return found
