"""Changes a domain's isolation and allow rules, and formats the rules.

`reachability` decides which connections the rules permit.
"""

from diegod.v1.definition_pb2 import DomainDefinition
from diegod.v1.domain_pb2 import DomainAccessChange
from diegod.v1.record_pb2 import AllowRule, Domain


def has_access_settings(domain: Domain) -> bool:
    """Whether the domain's access differs from that of a domain without a record."""
    is_listed = domain.allow_rules or domain.confined or domain.open_since_upgrade
    return bool(is_listed) or domain.HasField("isolated")


def changed_access(domain: Domain, change: DomainAccessChange) -> Domain:
    """Return a copy of the domain with the change applied. Its rules are sorted and unique."""
    result = Domain()
    result.CopyFrom(domain)
    if change.isolation != DomainAccessChange.UNCHANGED:
        result.open_since_upgrade = False
    if change.isolation == DomainAccessChange.DEFAULT:
        result.ClearField("isolated")
    elif change.isolation in (DomainAccessChange.ON, DomainAccessChange.OFF):
        result.isolated = change.isolation == DomainAccessChange.ON
    if change.HasField("confined"):
        result.confined = change.confined
    keys = set() if change.replace_rules else {*map(_key, domain.allow_rules)}
    keys = keys.difference(map(_key, change.remove_rules)).union(map(_key, change.add_rules))
    del result.allow_rules[:]
    for from_domain, service, port in sorted(keys):
        result.allow_rules.add(from_domain=from_domain, service=service, port=port)
    return result


def missing_rules(domain: Domain, change: DomainAccessChange) -> list[AllowRule]:
    """Return the rules that the change removes, but that the domain does not have."""
    present = {*map(_key, domain.allow_rules)}
    return [rule for rule in change.remove_rules if _key(rule) not in present]


def access_change_of(definition: DomainDefinition) -> DomainAccessChange | None:
    """Return the change of isolation and allow rules that a domain definition requests.

    Return None if the definition sets neither `isolated` nor `allow_rules`.
    """
    if not (definition.HasField("isolated") or definition.allow_rules):
        return None
    change = DomainAccessChange(replace_rules=True)
    if definition.HasField("isolated"):
        change.isolation = DomainAccessChange.ON if definition.isolated else DomainAccessChange.OFF
    for rule in definition.allow_rules:
        change.add_rules.add(from_domain=rule.from_domain, service=rule.service, port=rule.port)
    return change


def rule_text(to_domain: str, rule: AllowRule) -> str:
    """Format a rule as the arguments of `diegod domain allow`."""
    service = f"/{rule.service}" if rule.service else ""
    port = f":{rule.port}" if rule.port else ""
    return f"{rule.from_domain} {to_domain}{service}{port}"


def _key(rule: AllowRule) -> tuple[str, str, int]:
    """Return a rule's identity. Service names are DNS names, so their case is ignored."""
    return rule.from_domain, rule.service.lower(), rule.port
