"""An admin changes the isolation of the teams' domains during BBS faults.

The teams refresh their own domains and try to open each other's. The invariants: only the admin's
requests change a domain's access, no domain of this new cluster counts as open since an upgrade, no
domain becomes isolated while a cell cannot enforce that, and the default is on exactly if a member
has set it.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.models.errors import DomainError, Reason
from diegod.models.network.enforcement import can_isolate
from diegod.raftbbs.core.cluster.isolation_default import isolating_members
from diegod.rpc.client import ClusterClient
from diegod.v1.domain_pb2 import (
    DomainAccessChange,
    RemoveDomainRequest,
    SetDomainAccessRequest,
    UpsertDomainRequest,
)
from diegod.v1.record_pb2 import Cell, Change, Domain, NetworkNode
from tests.sim.bbs.teams import TEAMS

if TYPE_CHECKING:
    from tests.sim.bbs.run import Bbs

_SERVICE = "diegod.v1.DomainService"
_BY_ADMIN = "access changed by the admin"
_THINK_S = 1.0


async def isolate_teams(client: ClusterClient) -> None:
    """Isolate the teams' domains. This runs before any cell exists, so that it is not rejected."""
    for team in TEAMS:
        change = DomainAccessChange(isolation=DomainAccessChange.ON)
        request = SetDomainAccessRequest(domain=team, cause=_BY_ADMIN, change=change)
        await client.call(f"{_SERVICE}/SetAccess", request, 6.0)


async def administer(bbs: "Bbs", client: ClusterClient) -> None:
    chance = bbs.chance("isolation")
    while not bbs.is_over:
        await asyncio.sleep(chance.expovariate(1 / _THINK_S))
        to, other = chance.sample(TEAMS, 2)
        change = DomainAccessChange(isolation=chance.choice((0, 0, 1, 1, 2, 3)))
        rules = chance.choice((change.add_rules, change.add_rules, change.remove_rules))
        rules.add(from_domain=other, port=chance.choice((0, 80)))
        with suppress(DomainError):
            if chance.random() < 0.2:
                await client.call(f"{_SERVICE}/Remove", RemoveDomainRequest(domain=to), 6.0)
            request = SetDomainAccessRequest(domain=to, cause=_BY_ADMIN, change=change)
            await client.call(f"{_SERVICE}/SetAccess", request, 6.0)


async def refresh_and_request_access(bbs: "Bbs", team: str, client: ClusterClient) -> None:
    chance = bbs.chance(f"isolation of {team}")
    while not bbs.is_over:
        await asyncio.sleep(chance.expovariate(1 / _THINK_S))
        change = DomainAccessChange(isolation=DomainAccessChange.OFF)
        request = SetDomainAccessRequest(domain=chance.choice(TEAMS), change=change)
        try:
            await client.call(f"{_SERVICE}/Upsert", UpsertDomainRequest(domain=team, ttl_s=9), 6.0)
            await client.call(f"{_SERVICE}/SetAccess", request, 6.0)
        except DomainError as error:
            bbs.counts["access changes denied"] += error.reason is Reason.PERMISSION_DENIED


def broken_promises(feed: list[Change]) -> list[str]:
    domains: dict[str, Domain] = {}
    cells: dict[str, Cell] = {}
    nodes: dict[str, NetworkNode] = {}
    found = []
    for change in feed:
        at, is_removed = f"at revision {change.revision}", change.verb == Change.REMOVED
        if change.HasField("network_node"):
            nodes[change.network_node.cell_id] = change.network_node
        elif change.HasField("cell"):
            cell = cells[change.cell.cell_id] = change.cell
            is_open = not cell.unhealthy_reason and not can_isolate(cell, nodes.get(cell.cell_id))
            if is_removed:
                del cells[cell.cell_id]
            elif is_open and any(each.isolated for each in domains.values()):
                found.append(f"{cell.cell_id} cannot isolate, but accepts workloads {at}")
        elif change.HasField("domain"):
            row, old = change.domain, domains.pop(change.domain.domain, Domain())
            if is_removed:
                found += [f"isolated domain {row.domain} was removed {at}"] if old.isolated else []
                continue
            domains[row.domain] = row
            if _access(row) != _access(old) and change.cause != _BY_ADMIN:
                found.append(f"{change.by} changed the access to domain {row.domain} {at}")
            is_enforced = all(can_isolate(cell, nodes.get(name)) for name, cell in cells.items())
            if row.isolated and not old.isolated and not is_enforced:
                found.append(
                    f"domain {row.domain} was isolated, but a cell cannot enforce it, {at}"
                )
    return found


def wrong_defaults(bbs: "Bbs") -> list[str]:
    wanted = [member.name for member in bbs.members if member.isolate_domains]
    found = []
    for member in bbs.members:
        if member.is_up:
            state = member.state()
            with state.transaction:
                if (listed := isolating_members(state)) != wanted:
                    found.append(f"{member.name} has isolate_domains from {listed}, not {wanted}")
    return found


def _access(row: Domain) -> object:
    return row.HasField("isolated"), row.isolated, row.open_since_upgrade, list(row.allow_rules)
