"""Reports a service that is configured with a host name or an address that will not work.

A task has no DNS name, no container gets a static address, and an external network does not have
the names of other projects. Each is harmless unless a service relies on it, which is visible in its
variables, command, `dns` or `extra_hosts`.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from diegod.models.network.workload_names import aliases_of, split_extra_host
from diegod.specs.compose.parts import ComposeMap, ComposePart, ComposeText, listed
from diegod.specs.compose.service import ComposeService
from diegod.v1.definition_pb2 import LrpDefinition

_SCHEMES = r"https?|wss?|tcp|grpc|rediss?|postgres(?:ql)?|mysql|mariadb|mongodb|amqp|mqtt|smtp|ldap"
_NAME = r"([a-zA-Z][\w-]*)"  # a name with dots is not a container's
#: The host of a URL, or the value of a variable such as DB_HOST.
_HOST = re.compile(
    rf"\b(?:{_SCHEMES})://(?:[^/@\s]{{0,200}}@)?{_NAME}(?::[0-9]+)?(?:$|[/?,\s])"
    rf"|^\w+_(?:HOST|ADDR)={_NAME}(?::[0-9]+)?$"
)
_ADDRESS = re.compile(r"(?<![0-9.])[0-9]{1,3}(?:\.[0-9]{1,3}){3}(?![0-9]|/[0-9])")
_NO_HOSTS = frozenset({"localhost", "true", "false", "none", "null"})


@dataclass(frozen=True)
class _Hosts:
    """The names and static addresses of a project."""

    resolving: frozenset[str]
    tasks: frozenset[str]
    owners: Mapping[str, str]  # static address -> service


def report_unreachable_hosts(services: Mapping[str, ComposeService]) -> None:
    lrps = {n: s.definition for n, s in services.items() if isinstance(s.definition, LrpDefinition)}
    names = (name.lower() for own, lrp in lrps.items() for name in (own, *aliases_of(lrp)))
    hosts = _Hosts(
        _NO_HOSTS.union(names),
        frozenset(services.keys() - lrps.keys()),
        {address: each.name for each in services.values() for address in _addresses(each)},
    )
    for service in services.values():
        external = _external_network(service)
        for key, text in _settings(service) if hosts.tasks or hosts.owners or external else ():
            for why in _problems(service, text, hosts, external):
                service.changed(service.fields.get(key) or service.fields, key, why, breaking=True)


def _problems(service: ComposeService, text: str, hosts: _Hosts, external: str) -> Iterator[str]:
    own = {service.name, *(split_extra_host(each)[0] for each in service.definition.extra_hosts)}
    for name in sorted({name for found in _HOST.findall(text) for name in found if name} - own):
        if name in hosts.tasks:
            yield f"it uses the host name {name}, but that service runs as a task, which has none"
        elif external and name.lower() not in hosts.resolving:
            yield (
                f"it uses the host name {name}, but the network {external} does not have the names "
                f"of other projects: use {name}.PROJECT.internal"
            )
    for address in sorted(hosts.owners.keys() & _ADDRESS.findall(text)):
        owner = hosts.owners[address]
        yield f"it uses {address}, but {owner} gets its address from its cell: use the name {owner}"


def _external_network(service: ComposeService) -> str:
    for name in service.definition.networks or ["default"]:
        settings = service.around.networks.get(name)
        flag = settings.get("external") if isinstance(settings, ComposeMap) else None
        if flag is not None and "false" not in map(str.lower, _texts(flag)):
            return name
    return ""


def _addresses(service: ComposeService) -> Iterator[str]:
    networks = service.fields.get("networks")
    for settings in networks.members.values() if isinstance(networks, ComposeMap) else ():
        if isinstance(settings, ComposeMap):
            yield from _texts(settings.get("ipv4_address"))


def _settings(service: ComposeService) -> Iterator[tuple[str, str]]:
    """Yield a key of the service and one of its values."""
    definition = service.definition
    for name, value in sorted(definition.environment_variables.items()):
        yield "environment", f"{name.upper()}={value}"
    yield from (("command", each) for each in definition.action.run.args)
    yield from (("extra_hosts", split_extra_host(each)[1]) for each in definition.extra_hosts)
    yield from (("dns", each) for each in _texts(service.fields.get("dns")))


def _texts(part: ComposePart | None) -> Iterator[str]:
    parts = () if part is None or isinstance(part, ComposeMap) else listed(part)
    return (each.text for each in parts if isinstance(each, ComposeText) and each.text)
