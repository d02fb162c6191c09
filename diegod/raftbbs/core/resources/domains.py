"""Rules for domains: freshness, egress rules, quotas, host names, isolation and maintenance mode.

Marking a domain fresh confirms, for a limited time, that its list of desired LRPs is complete.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.limits import DOMAIN_ALLOW_RULES_MAX, DOMAIN_HOSTNAMES_MAX, DOMAIN_JOBS_MAX
from diegod.models.network.allow_rules import (
    changed_access,
    has_access_settings,
    missing_rules,
    rule_text,
)
from diegod.models.timestamps import NS_PER_S, set_stamp, stamp
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.core.cells.isolation import isolation_refusal
from diegod.raftbbs.core.decision import (
    Changed,
    Decision,
    Refused,
    RowChange,
    Unchanged,
    changed,
    created,
    removed,
)
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.resources.jobs import merged_jobs
from diegod.raftbbs.core.resources.maintenance import changed_entries
from diegod.raftbbs.core.view import CommandContext, Opening, View
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import Domain, RouteMaintenance


def upsert_domain(view: View, command: c.UpsertDomain, context: CommandContext) -> Decision:
    old = view.domain(command.domain)
    domain = Domain(domain=command.domain, ttl_s=command.ttl_s)
    if command.keep_freshness:
        _keep_freshness(domain, old, context)
    elif command.ttl_s:
        domain.fresh_until.CopyFrom(stamp(context.at_ns + command.ttl_s * NS_PER_S))
    known = old.egress_rules if old is not None else ()
    domain.egress_rules.extend(command.egress.rules if command.HasField("egress") else known)
    _set_quota(domain, old, command)
    granted = {*(old.hostnames if old is not None else ()), *command.add_hostnames}
    domain.hostnames.extend(sorted(granted.difference(command.remove_hostnames)))
    if len(domain.hostnames) > DOMAIN_HOSTNAMES_MAX:
        return Refused(
            Reason.RESOURCE_EXHAUSTED,
            f"a domain can be granted at most {DOMAIN_HOSTNAMES_MAX} host names: use a wildcard",
        )
    if old is not None:
        domain.allow_rules.extend(old.allow_rules)
        domain.maintenance.extend(old.maintenance)
        domain.confined, domain.open_since_upgrade = old.confined, old.open_since_upgrade
        if old.HasField("isolated"):
            domain.isolated = old.isolated
    domain.jobs.extend(merged_jobs(view, old, command.jobs))
    if len(domain.jobs) > DOMAIN_JOBS_MAX:
        return Refused(
            Reason.RESOURCE_EXHAUSTED,
            f"a domain can have at most {DOMAIN_JOBS_MAX} jobs: delete completed ones with "
            "diegod task rm",
        )
    return created(domain) if old is None else changed(domain)


def set_access(view: View, command: c.SetDomainAccess, context: CommandContext) -> Decision:
    """Change a domain's isolation, confinement and allow rules. Its freshness does not change."""
    old = view.domain(command.domain)
    before = old or Domain(domain=command.domain)
    if missing := missing_rules(before, command.change):
        rule = rule_text(command.domain, missing[0])
        return Refused(
            Reason.RESOURCE_NOT_FOUND,
            f'allow rule "{rule}" not found: diegod domain show {command.domain} lists the rules',
        )
    domain = changed_access(before, command.change)
    if old is not None and domain == old:
        return Unchanged(old)
    if len(domain.allow_rules) > DOMAIN_ALLOW_RULES_MAX:
        return Refused(
            Reason.RESOURCE_EXHAUSTED,
            f"a domain can have at most {DOMAIN_ALLOW_RULES_MAX} allow rules: "
            "omit the service or the port to cover more with one rule",
        )
    isolates = domain.isolated and not before.isolated
    confines = domain.confined and not before.confined
    if (isolates or confines) and (refusal := isolation_refusal(view, confines=confines)):
        return refusal
    return stored_domain(old, domain, context)


def set_maintenance(view: View, command: c.SetMaintenance, context: CommandContext) -> Decision:
    """Turn maintenance mode on or off for routes of a domain. Its freshness does not change."""
    old, domain = view.domain(command.domain), Domain(domain=command.domain)
    if old is not None:
        domain.CopyFrom(old)
    entries = changed_entries(view, old or domain, command, context)
    if isinstance(entries, Refused):
        return entries
    changes = with_maintenance(view, command.domain, entries, context)
    return Changed(changes) if changes else Unchanged(domain)


def with_maintenance(
    view: View, name: str, entries: list[RouteMaintenance], context: CommandContext
) -> tuple[RowChange, ...]:
    """Return the change that gives the domain these entries, unless it has them."""
    old, domain = view.domain(name), view.domain(name) or Domain(domain=name)
    if entries == list(domain.maintenance):
        return ()
    domain.ClearField("maintenance")
    domain.maintenance.extend(entries)
    return stored_domain(old, domain, context).changes


def stored_domain(old: Domain | None, domain: Domain, context: CommandContext) -> Changed:
    """Return the change that stores a domain. A new record does not mark the domain as fresh."""
    if old is not None:
        return changed(domain)
    if domain.domain != DEFAULT_DOMAIN:
        _keep_freshness(domain, None, context)
    return created(domain)


def _keep_freshness(domain: Domain, old: Domain | None, context: CommandContext) -> None:
    """Retain the domain's freshness. A domain that was never marked fresh starts as stale."""
    if old is None:
        domain.ttl_s = 1
        set_stamp(domain.fresh_until, context.at_ns)
        return
    domain.ttl_s = old.ttl_s
    if old.HasField("fresh_until"):
        domain.fresh_until.CopyFrom(old.fresh_until)


def _set_quota(domain: Domain, old: Domain | None, command: c.UpsertDomain) -> None:
    """Set the domain's quota. An empty quota restores the cluster's default."""
    if command.HasField("quota"):
        if command.quota != DomainQuota():
            domain.quota.CopyFrom(command.quota)
    elif old is not None and old.HasField("quota"):
        domain.quota.CopyFrom(old.quota)


def remove_domain(view: View, command: c.RemoveDomain, context: CommandContext) -> Decision:
    """Remove a domain's record.

    The domain is then stale, so its undesired instances are not stopped.
    """
    domain = view.domain(command.domain)
    if domain is None:
        return not_found("domain", command.domain)
    if domain.confined:
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            f"domain {domain.domain} is confined, and removing its record would open other domains "
            f"to it. First run: diegod domain isolate {domain.domain} --off --no-confine",
        )
    if domain.isolated:
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            f"domain {domain.domain} is isolated, and removing its record would open its shared "
            f"networks. First run: diegod domain isolate {domain.domain} --default",
        )
    if domain.maintenance:
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            f"domain {domain.domain} has routes in maintenance mode, and removing its record would "
            f"open them. First run: diegod route maintenance {domain.maintenance[0].hostname} off",
        )
    return removed(domain)


def _on_new_epoch(domain: Domain, opening: Opening, revision: int) -> Carried:
    """Mark the domain as stale, and retain everything else."""
    has_rules = domain.egress_rules or domain.hostnames or domain.jobs or domain.maintenance
    if not (has_rules or domain.HasField("quota") or has_access_settings(domain)):
        return Carried.DROPPED
    domain.ttl_s = domain.ttl_s or 1
    domain.fresh_until.CopyFrom(stamp(opening.at_ns))
    return Carried.CHANGED


KIND = RecordKind(
    name="domain",
    message=Domain,
    key=lambda domain: domain.domain,
    key_fields=("domain",),
    watched=True,
    on_new_epoch=_on_new_epoch,
    commands={
        "upsert_domain": CommandRule(
            USER, upsert_domain, retry=lambda view, command: view.domain(command.domain)
        ),
        "remove_domain": CommandRule(USER, remove_domain),
        "set_domain_access": CommandRule(
            USER, set_access, retry=lambda view, command: view.domain(command.domain)
        ),
        "set_maintenance": CommandRule(
            USER, set_maintenance, retry=lambda view, command: view.domain(command.domain)
        ),
    },
)
