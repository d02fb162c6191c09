"""Reports a service that is configured with a host name or an address that will not work.

A task has no DNS name, and no container gets a static address. Both are harmless unless another
service uses them, which is visible in its variables, command, `dns` or `extra_hosts`.
"""

import re
from collections.abc import Iterator, Mapping

from diegod.specs.compose.parts import ComposeMap, ComposePart, ComposeText, listed
from diegod.specs.compose.service import ComposeService
from diegod.v1.definition_pb2 import TaskDefinition

#: A host in a URL, before a port, or as the value of a variable such as DB_HOST.
_HOST = re.compile(
    r"(?://|@)([\w.-]+)|(?<![\w./-])([\w.-]+):[0-9]|^\w*(?:HOST|HOSTNAME|SERVER)=([\w.-]+)$"
)
_ADDRESS = re.compile(r"(?<![0-9.])[0-9]{1,3}(?:\.[0-9]{1,3}){3}(?![0-9]|/[0-9])")


def report_unreachable_hosts(services: Mapping[str, ComposeService]) -> None:
    tasks = {name for name, each in services.items() if isinstance(each.definition, TaskDefinition)}
    owners = {address: each.name for each in services.values() for address in _addresses(each)}
    if not tasks and not owners:
        return
    for service in services.values():
        for key, text in _settings(service):
            hosts = {host for found in _HOST.findall(text) for host in found}
            for name in sorted(hosts & tasks - {service.name}):
                why = (
                    f"it uses the host name {name}, but that service runs as a task, which has none"
                )
                service.changed(service.fields.get(key) or service.fields, key, why, breaking=True)
            for address in sorted(owners.keys() & _ADDRESS.findall(text)):
                why = (
                    f"it uses {address}, but {owners[address]} gets its address from its cell: use "
                    f"the name {owners[address]}"
                )
                service.changed(service.fields.get(key) or service.fields, key, why, breaking=True)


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
    yield from (("extra_hosts", each.partition(":")[2]) for each in definition.extra_hosts)
    yield from (("dns", each) for each in _texts(service.fields.get("dns")))


def _texts(part: ComposePart | None) -> Iterator[str]:
    parts = () if part is None or isinstance(part, ComposeMap) else listed(part)
    return (each.text for each in parts if isinstance(each, ComposeText) and each.text)
