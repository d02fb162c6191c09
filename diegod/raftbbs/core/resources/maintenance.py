"""Rules for the maintenance mode of routes.

It is stored in the domain's row and not in an LRP, so no deployment, rollback or removal of an LRP
changes it. It applies only to the routes of that domain, even if other domains share the host name.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.limits import DOMAIN_MAINTENANCE_MAX
from diegod.models.network import claims
from diegod.models.network.maintenance import entry_for, target_of
from diegod.models.network.routes import http_claim
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Domain, RouteMaintenance


def changed_entries(
    view: View, row: Domain, command: c.SetMaintenance, context: CommandContext
) -> list[RouteMaintenance] | Refused:
    """Return the domain's entries after the command."""
    if command.enabled:
        return _turned_on(view, row, command, context)
    hostname, path = command.hostname, command.path
    kept = [e for e in row.maintenance if e.hostname != hostname or path not in ("", e.path)]
    if entry_for(kept, hostname, path):
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            f"all routes of {hostname} are in maintenance mode. To turn it off, run: "
            f"diegod route maintenance {hostname} off",
        )
    if len(kept) == len(row.maintenance):
        return _unknown_route(view, command) or kept
    return kept


def _turned_on(
    view: View, row: Domain, command: c.SetMaintenance, context: CommandContext
) -> list[RouteMaintenance] | Refused:
    if refusal := _unknown_route(view, command):
        return refusal
    entries = {(each.hostname, each.path): each for each in row.maintenance}
    key = (command.hostname, command.path)
    old = entries.get(key)
    new = entries[key] = RouteMaintenance(
        hostname=command.hostname,
        path=command.path,
        allow_from=command.allow_from,
        since=old.since if old is not None else stamp(context.at_ns),
        by=old.by if old is not None else context.by,
    )
    if len(entries) > DOMAIN_MAINTENANCE_MAX:
        return Refused(
            Reason.RESOURCE_EXHAUSTED,
            f"cannot add {target_of(new)}: a domain can have at most {DOMAIN_MAINTENANCE_MAX} "
            "host names and routes in maintenance mode",
        )
    return [entries[each] for each in sorted(entries)]


def _unknown_route(view: View, command: c.SetMaintenance) -> Refused | None:
    """Reject a mistyped name, so that users do not assume that their site is closed."""
    if _is_routed(view, command.domain, command.hostname, command.path):
        return None
    return Refused(
        Reason.RESOURCE_NOT_FOUND,
        f'route "{command.hostname}{command.path}" not found in domain {command.domain}: '
        "diegod route ls lists the routes",
    )


def _is_routed(view: View, domain: str, hostname: str, path: str) -> bool:
    if path:
        owner = view.route_owner(http_claim(hostname, path))
        lrp = view.desired_lrp(owner) if owner else None
        return lrp is not None and lrp.domain == domain
    automatic = [
        claims.service(hostname.removesuffix(f".{router.domain}"))
        for router in view.routers()
        if router.domain and hostname.endswith(f".{router.domain}")
    ]
    held = (claims.host(hostname), *automatic)
    return any(each.domain == domain for claim in held for each in view.claimants(claim))
