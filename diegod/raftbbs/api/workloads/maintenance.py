"""DomainService/SetMaintenance: turns maintenance mode on or off for routes."""

from collections.abc import Iterator

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.network.host_names import hostname_problems
from diegod.models.network.route_option_rules import network_problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import domain_pb2 as api

_TARGET_CHARACTERS_IN_CAUSE = 250


class MaintenanceService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {"diegod.v1.DomainService/SetMaintenance": self.set}

    async def set(
        self, request: api.SetMaintenanceRequest, caller: Principal
    ) -> api.SetMaintenanceReply:
        if problems := list(_problems(request)):
            raise invalid(problems)
        command = c.SetMaintenance(
            domain=request.domain or DEFAULT_DOMAIN,
            hostname=request.hostname.lower(),
            path=request.path and (request.path.rstrip("/") or "/"),
            enabled=request.enabled,
            allow_from=sorted(set(request.allow_from)),
        )
        # The audit log shows only the domain and the cause.
        target = f"{command.hostname}{command.path}"[:_TARGET_CHARACTERS_IN_CAUSE]
        verb = "on" if command.enabled else "off"
        request.cause = request.cause or f"maintenance {verb} for {target}"
        outcome = await self._handle.write(caller, request, c.Command(set_maintenance=command))
        return api.SetMaintenanceReply(domain=outcome.domain, unchanged=outcome.unchanged)


def _problems(request: api.SetMaintenanceRequest) -> Iterator[Problem]:
    yield from rules.domain("domain", request.domain)
    yield from hostname_problems("hostname", request.hostname)
    yield from rules.at_most_bytes("path", request.path, limits.ROUTE_PATH_BYTES_MAX)
    if request.path and not request.path.startswith("/"):
        yield Problem("path", "must start with /")
    if request.allow_from and not request.enabled:
        yield Problem("allow_from", "can be set only when maintenance mode is turned on")
    if len(request.allow_from) > limits.MAINTENANCE_ALLOW_FROM_MAX:
        yield Problem("allow_from", f"has more than {limits.MAINTENANCE_ALLOW_FROM_MAX} entries")
        return
    for number, each in enumerate(request.allow_from):
        if why := network_problem(each):
            yield Problem(f"allow_from[{number}]", why)
