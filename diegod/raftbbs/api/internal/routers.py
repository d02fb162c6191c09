"""RingService/RegisterRouter: a router reports the names and ports that it serves."""

import asyncio
from ipaddress import IPv4Address

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1 import ring_pb2 as api
from diegod.models.errors import Problem
from diegod.models.limits import HOSTNAME_BYTES_MAX
from diegod.models.validation.network_node_rules import address_problems
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.member_handle import MemberHandle, invalid, raise_if_rejected
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal

_HTTP_PORTS_MAX = 64
#: A router sends its first report, with its version, while it registers.
_FIRST_REPORT_S = 1.0


class RouterService:
    def __init__(self, handle: MemberHandle, old_nodes: OldNodes) -> None:
        self._handle = handle
        self._old_nodes = old_nodes

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.RingService/RegisterRouter": self.register}

    async def register(
        self, request: c.RegisterRouter, caller: Principal
    ) -> api.RegisterRouterReply:
        """Register a router. Routers repeat this call, so only a change is written to the log."""
        if len(request.hosts_domain) > HOSTNAME_BYTES_MAX:
            raise invalid([Problem("hosts_domain", "exceeds the maximum length of a host name")])
        if len(request.http_ports) > _HTTP_PORTS_MAX:
            raise invalid([Problem("http_ports", f"has more than {_HTTP_PORTS_MAX} entries")])
        try:
            if request.ip:
                IPv4Address(request.ip)
        except ValueError:
            raise invalid([Problem("ip", "is not an IPv4 address")]) from None
        if problems := [*address_problems("addresses", request.addresses)]:
            raise invalid(problems)
        if self._old_nodes.is_noted(caller) and not request.withdraw:
            await asyncio.sleep(_FIRST_REPORT_S)  # it may have just been upgraded
            self._old_nodes.require_supported(caller, is_old=self._old_nodes.is_noted(caller))
        record = c.StoredRouter(
            node_id=caller.id,
            domain=request.hosts_domain,
            http_ports=request.http_ports,
            ip=request.ip,
            addresses=request.addresses,
        )
        with self._handle.state() as state:
            stored = [each for each in state.routers() if each.node_id == caller.id]
        if stored != ([] if request.withdraw else [record]):
            command = c.Command(register_router=request, by=str(caller), cause="router started")
            [outcome] = await self._handle.member.submit([command])
            raise_if_rejected(outcome)
        return api.RegisterRouterReply()
