"""The record of each router: the host names and ports that it serves without any route.

`resources.owners` needs them to protect automatic host names. A router's record is removed with its
machine, or when its cell starts without a router.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.raftbbs.core.decision import Decision, RecordsKept
from diegod.raftbbs.core.record_kind import CELL, ROUTER, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, View


def register(view: View, command: c.RegisterRouter, context: CommandContext) -> Decision:
    """Store a router's record. The router's ID comes from its certificate."""
    if command.withdraw:
        own = tuple(each for each in view.routers() if each.node_id == context.caller_id)
        return RecordsKept((), context.revision, forgotten=own)
    router = c.StoredRouter(
        node_id=context.caller_id,
        domain=command.hosts_domain,
        http_ports=command.http_ports,
        ip=command.ip,
        addresses=command.addresses,
    )
    return RecordsKept((router,), context.revision)


KIND = RecordKind(
    name="router",
    message=c.StoredRouter,
    key=lambda router: router.node_id,
    key_fields=(),
    commands={"register_router": CommandRule(ROUTER, register, other_roles=(CELL,))},
)
