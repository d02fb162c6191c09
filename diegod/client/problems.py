"""Computes the list of problems in the client, if the leader does not provide it.

A leader of 0.6 has no such list. A fact that cannot be read is itself a critical problem, so a
missing list never means that the cluster is healthy.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable
from typing import TYPE_CHECKING, TypeVar

from diegod.models.errors import DomainError
from diegod.status.problems import LrpFacts, ProblemFacts, ProblemStarts, find_problems
from diegod.status.problems.facts import cluster_time
from diegod.v1.git_pb2 import GitReply
from diegod.v1.problem_pb2 import AlertId, ListProblemsReply
from diegod.v1.record_pb2 import ActualLrp, Task
from diegod.world import SystemClock

if TYPE_CHECKING:
    from diegod.client import Client

T = TypeVar("T")


async def read_problems(client: "Client") -> ListProblemsReply:
    """Return the leader's list, or compute it. Raises DomainError if no member responds."""
    try:
        return await client.problems()
    except DomainError:
        return (await compute_problems(client))[0]


async def compute_problems(
    client: "Client", starts: ProblemStarts | None = None, *, with_network: bool = True
) -> tuple[ListProblemsReply, ProblemStarts]:
    """Like `find_problems`. Raises DomainError if no member responds.

    The client does not read which LRPs are bound to a database, or which member has an alarm. So it
    cannot tell that an alert has ended.
    """
    status = await client.status()
    facts = ProblemFacts(status, [(status.bbs.member_id, x) for x in status.bbs.known_alarms])
    if status.bbs.leader_id:
        await _read_records(client, facts)
        if with_network:
            facts.network = await _read(facts, "the network", client.network(), facts.network)
    reply, starts = find_problems(facts, cluster_time(status.bbs, SystemClock().wall()), starts)
    reply.unknown.append(AlertId())
    return reply, starts


async def _read(facts: ProblemFacts, what: str, call: Awaitable[T], empty: T) -> T:
    try:
        return await call
    except DomainError as error:
        facts.read_errors.append(f"could not read the state of {what}: {error.message}")
        return empty


async def _read_records(client: "Client", facts: ProblemFacts) -> None:
    cells, facts.ingress, facts.lrps, facts.apps = await asyncio.gather(
        _read(facts, "the cells", client.cells.list(), []),
        _read(facts, "the routers", client.ingress.get(), facts.ingress),
        _read(facts, "the LRPs", _lrps(client), []),
        _read(facts, "the apps", client.apps.list(), []),
    )
    facts.pending_tasks, facts.schedules, facts.databases, domains = await asyncio.gather(
        _read(facts, "the tasks", client.tasks.list(state=Task.PENDING), []),
        _read(facts, "the schedules", client.schedules.list(), []),
        _read(facts, "the databases", client.databases.list(), []),
        _read(facts, "the domains", client.domains.list(), []),
    )
    connected = (client.git.get(x.name, domain=x.domain) for x in facts.apps if x.is_connected)
    replies = await asyncio.gather(*connected, return_exceptions=True)  # some are not the user's
    facts.connections = [each.connection for each in replies if isinstance(each, GitReply)]
    facts.cells = [each.cell for each in cells]
    facts.undesired = [row for each in domains for row in each.would_be_removed]


async def _lrps(client: "Client") -> list[LrpFacts]:
    lrps, rows = await client.lrps.list(), defaultdict[str, list[ActualLrp]](list)
    for row in await client.lrps.instances():
        rows[row.process_guid].append(row)
    return [LrpFacts(each, rows[each.process_guid]) for each in lrps]
