"""Ownership of cluster-wide names: host names, service names and the task names of schedules.

These rules apply to users who are not admins. They check only the names that a command adds, so
names that already collide keep working. They are part of `apply` so that two concurrent
requests cannot both take a name. Imported image names are in `imported_images`.
"""

import re
from collections.abc import Iterable, Iterator

from diegod.models.definitions import host_access
from diegod.models.errors import Reason
from diegod.models.network import claims
from diegod.models.network.reachability import is_shared
from diegod.models.network.services import ZONE, automatic_names
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_PRIORITY, value_of
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp, PlacementNeeds, Task
from diegod.v1.user_pb2 import User

#: The suffix after a schedule's name in the guids of its tasks: a slot or a dispatch, then any
#: step.
_AFTER_SCHEDULE = re.compile(r"(?=-(?:[0-9]{8}T[0-9]{6}Z|dispatched-[0-9a-f]{12})(?:-|$))")


def restricted_user(view: View, by: str) -> User | None:
    """Return the user who is `by` (role/ID), or None if no rule of this module applies to them."""
    role, _, name = by.partition("/")
    user = view.user(name) if role == "user" else None
    if user is None or user.role == User.ADMIN:
        return None
    return user


def above_cap(view: View, domain: str, needs: PlacementNeeds, present: int) -> Refused | None:
    """Reject a priority above the domain's cap. A workload may keep its `present` priority."""
    row, priority = view.domain(domain), value_of(needs, "priority")
    has_cap = row is not None and row.quota.HasField("max_priority")
    cap = row.quota.max_priority if row is not None and has_cap else DEFAULT_PRIORITY
    if priority <= max(cap, present):
        return None
    return Refused(
        Reason.PERMISSION_DENIED,
        f"priority {priority} is above the cap of domain {domain}, which is {cap}. Lower it, or "
        f"ask an admin to run: diegod domain quota {domain} --max-priority {priority}",
    )


def foreign_network(user: User, networks: Iterable[str], joined: Iterable[str]) -> Refused | None:
    """Reject a network of a domain that is not the user's, unless it is already `joined`."""
    wanted = {n for n in networks if is_shared(n) and n.partition("/")[0] not in user.domains}
    if not user.domains or not wanted or not (denied := wanted.difference(joined)):
        return None
    network = min(denied)
    return Refused(
        Reason.PERMISSION_DENIED,
        f"{user.name} is not allowed to join the network {network}: it requires the operator role "
        f"in domain {network.partition('/')[0]} too",
    )


def restrict_rollback(
    view: View,
    desired: DesiredLrp,
    present_priority: int,
    present_networks: Iterable[str],
    context: CommandContext,
) -> Refused | None:
    """Apply the caller's restrictions to an earlier version, which an admin may have stored."""
    if (user := restricted_user(view, context.by)) is None:
        return None
    if refusal := foreign_network(user, desired.networks, present_networks):
        return refusal
    stored = view.lrp_definition(desired.process_guid, desired.definition_revision)
    definition, needs = LrpDefinition.FromString(stored or b""), desired.needs
    host_access.restrict(needs, definition, view.domain(desired.domain))
    return above_cap(view, desired.domain, needs, present_priority)


def taken_names(
    view: View, old: DesiredLrp | None, new: DesiredLrp, context: CommandContext
) -> Refused | None:
    """Reject an LRP that would take a name, a host name or the catch-all from another holder."""
    user = restricted_user(view, context.by)
    if user is None:
        return None
    added = claims.of_lrp(new) - claims.of_lrp(old)
    if why := next(_collisions(view, new, added), ""):
        return Refused(Reason.RESOURCE_CONFLICT, f"{name_of(new)} {why}. Choose another name")
    if not user.domains:
        return None
    for hostname in _added_hostnames(view, old, new, added):
        if owner := foreign_owner(view, hostname, new.domain, user.domains):
            return Refused(
                Reason.PERMISSION_DENIED,
                f"{name_of(new)} cannot use {owner}. An admin can allow it: "
                f"diegod domain hosts {new.domain} --add '{hostname}'",
            )
    return None


def foreign_owner(view: View, hostname: str, domain: str, own_domains: Iterable[str] = ()) -> str:
    """Describe the other owner of this host name, or return "" if `domain` may use it.

    `own_domains`: the user's domains, between which the user may move names freely.
    """
    owners = _owners(view, hostname)
    if domain in owners:
        return ""
    if hostname == claims.ANY_HOST:
        return "an HTTP port of the routers, which receives the requests that match no route"
    for router in view.routers():
        zone = hostname.removeprefix("*.").removesuffix(f".{router.domain}")
        if hostname == f"*.{router.domain}":
            return f"{hostname}, which covers the automatic host names of all domains"
        if hostname == f"*.{zone}.{router.domain}" and zone != domain.lower():
            return f"{hostname}, which covers the automatic host names of domain {zone}"
    if not owners and hostname.startswith("*."):
        owners = _domains(view, claims.below(hostname))
    others = sorted(owners.difference([domain], own_domains))
    return f"host name {hostname}, which conflicts with domain {others[0]}" if others else ""


def catch_all_ports(view: View, row: DesiredLrp | None) -> set[int]:
    """Return the HTTP ports of routers that the LRP publishes."""
    published = {each.external_port for each in row.routes.tcp} if row is not None else set()
    return {port for router in view.routers() for port in router.http_ports if port in published}


def reserved_guid(view: View, task: Task, context: CommandContext) -> Refused | None:
    """Reject a task whose guid a schedule would give to one of its own tasks."""
    for found in _AFTER_SCHEDULE.finditer(task.task_guid):
        name = task.task_guid[: found.start()]
        if name == task.schedule_name or restricted_user(view, context.by) is None:
            continue
        if view.task_schedule(name) is not None:
            return Refused(
                Reason.RESOURCE_CONFLICT,
                f"the guid {task.task_guid} is reserved for the tasks of schedule {name}. Choose "
                "another guid",
            )
    return None


def _collisions(view: View, row: DesiredLrp, added: frozenset[str]) -> Iterator[str]:
    """Describe the collisions between the LRP's new names and those of other LRPs."""
    pairs: list[tuple[str, str, str]] = []  # its claim, the claim that it collides with, the name
    for name in automatic_names(row.process_guid, row.name, row.domain):
        own, shown = claims.service(name), f"the DNS name {name}.{ZONE}"
        pairs += [(own, own, shown), (own, claims.instance_of(name), f"a name in {shown}")]
    zone = row.domain.lower()
    shown = f"the DNS name {name_of(row)}.{zone}.{ZONE}"
    pairs.append((claims.instance_of(zone), claims.service(zone), shown))
    for name in claims.variables_of(row):
        own = claims.variable(row.domain, name)
        pairs.append((own, own, f"the variable {name}"))
    for own, other, shown in pairs:
        for holder in view.claimants(other) if own in added else ():
            yield f"would share {shown} with LRP {holder.process_guid} of domain {holder.domain}"


def _added_hostnames(
    view: View, old: DesiredLrp | None, new: DesiredLrp, added: frozenset[str]
) -> Iterator[str]:
    """Yield the LRP's new host names: its routes, its automatic names, and the catch-all."""
    yield from (each.hostname for each in new.routes.http if claims.host(each.hostname) in added)
    if catch_all_ports(view, new) - catch_all_ports(view, old):
        yield claims.ANY_HOST
    automatic = automatic_names(new.process_guid, new.name, new.domain) if old is None else []
    for router in view.routers():
        for name in automatic if router.domain else ():
            # Only an exact route conflicts, because a wildcard never covered the automatic names.
            if view.claimants(claims.host(hostname := f"{name}.{router.domain}")):
                yield hostname


def _owners(view: View, hostname: str) -> set[str]:
    """Return the domains that hold this exact name, or else those that hold a matching wildcard."""
    owners = _domains(view, claims.host(hostname))
    for router in view.routers():
        if router.domain and hostname.endswith(f".{router.domain}"):
            owners |= _domains(view, claims.service(hostname.removesuffix(f".{router.domain}")))
    if owners or not (wildcard := claims.wildcard_over(hostname)):
        return owners
    return _domains(view, claims.host(wildcard))


def _domains(view: View, claim: str) -> set[str]:
    return {each.domain for each in view.claimants(claim)}
