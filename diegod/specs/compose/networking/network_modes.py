"""Converts `network_mode`, and the `internal` setting of networks."""

from collections.abc import Mapping

from diegod.models.lifecycle.autoscaling import may_have_replicas
from diegod.models.network.network_modes import uses_host_network
from diegod.models.network.published_ports import is_loopback
from diegod.models.network.reachability import DEFAULT_NETWORK
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposeText,
    listed,
)
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, TaskDefinition, UpdatePolicy

_KEY = "network_mode"
_MODES = {"host": ContainerOptions.HOST, "none": ContainerOptions.NONE}
_SHARING = ("service:", "container:")


def mode_of(fields: ComposeMap) -> ContainerOptions.NetworkMode.ValueType:
    text = _text(fields, _KEY)
    if text.startswith(_SHARING):
        return ContainerOptions.SHARED
    return _MODES.get(text, ContainerOptions.BRIDGE)


def is_internal(service: ComposeService) -> bool:
    """Whether all networks of the service are internal."""
    flags = [each.get("internal") for each in networks_of(service)]
    return bool(flags) and all(each is not None and values.truth(each) for each in flags)


def networks_of(service: ComposeService) -> list[ComposeMap]:
    """Return the top-level settings of each network that the service is in."""
    if _text(service.fields, _KEY) not in ("", "default"):
        return []
    part = service.fields.get("networks")
    if part is None or _is_empty(part):
        names = [DEFAULT_NETWORK]
    else:
        names = (
            list(part.members)
            if isinstance(part, ComposeMap)
            else [values.text(each) for each in listed(part)]
        )
    networks = (service.around.networks.get(name) for name in names)
    empty = ComposeMap({}, service.fields.place, {})
    return [each if isinstance(each, ComposeMap) else empty for each in networks]


def _network_mode(service: ComposeService, part: ComposePart, path: str) -> None:
    text, networks = values.text(part), service.fields.get("networks")
    if text and networks is not None and not _is_empty(networks):
        raise ComposeError("cannot be combined with `networks`: remove one of them", part.place)
    if text in _MODES:
        service.definition.container.network_mode = _MODES[text]
    elif text not in ("", "default") and not text.startswith(_SHARING):
        # Docker's default bridge, or another network that the project does not declare.
        service.definition.networks.append(valid_name(text))
        how = f"the network {text} connects only the services of this project that use it"
        service.changed(part, path, how)


def apply_network_modes(services: Mapping[str, ComposeService]) -> None:
    """Resolve `service:NAME` and `container:NAME`, and mark the internal services."""
    for service in services.values():
        with service.log.refusing(service.fields.place, f"{service.path}.networks"):
            if is_internal(service):
                service.definition.container.internal = True
        part = service.fields.get(_KEY)
        if part is not None and mode_of(service.fields) == ContainerOptions.SHARED:
            with service.log.refusing(part.place, f"{service.path}.{_KEY}"):
                _join(service, _owner(service, services))
    _mark_localhost_group(services)


def _mark_localhost_group(services: Mapping[str, ComposeService]) -> None:
    """Mark the services that must run on one machine.

    A service in the host's network reaches the others at localhost.
    """
    group = [each for each in services.values() if _is_on_localhost(each.definition)]
    if len(group) > 1 and any(uses_host_network(each.definition) for each in group):
        for each in group:
            each.shares_localhost = True


def _is_on_localhost(definition: LrpDefinition | TaskDefinition) -> bool:
    if not isinstance(definition, LrpDefinition):
        return uses_host_network(definition)
    if definition.mode == LrpDefinition.GLOBAL or may_have_replicas(definition):
        return False
    is_bound = any(is_loopback(each.host_ip) for each in definition.published_ports)
    return is_bound or uses_host_network(definition)


def _owner(guest: ComposeService, services: Mapping[str, ComposeService]) -> ComposeService:
    """Return the service that has the network: the last one of a chain. Raises ComposeError."""
    chain, service = [guest.name], guest
    while mode_of(service.fields) == ContainerOptions.SHARED:
        service = _named(_text(service.fields, _KEY), services)
        if service.name in chain:
            raise ComposeError(f"has a cycle: {' -> '.join([*chain, service.name])}")
        chain.append(service.name)
    return service


def _named(text: str, services: Mapping[str, ComposeService]) -> ComposeService:
    kind, _, name = text.partition(":")
    if kind == "service":
        if name not in services:
            raise ComposeError(f"service {name} is not defined, or is in an inactive profile")
        return services[name]
    for each in services.values():
        generated = [f"{each.around.project}{s}{each.name}{s}1" for s in "-_"]
        if name in ([own] if (own := _text(each.fields, "container_name")) else generated):
            return each
    raise ComposeError(
        f"container {name} is not part of this project, and only services of one project can share "
        "a network: add it with `include`, and use service:NAME"
    )


def _join(guest: ComposeService, owner: ComposeService) -> None:
    lrp, definition = owner.definition, guest.definition
    if not isinstance(lrp, LrpDefinition):
        raise ComposeError(f"{owner.name} runs as a task, whose network ends when it exits")
    definition.container.network_mode = ContainerOptions.SHARED
    definition.container.network_of = lrp.process_guid
    # A new owner could not serve, or pass its health check, while the guests are in the old one.
    lrp.update.order = UpdatePolicy.STOP_FIRST
    definition.hostname = ""
    del definition.extra_hosts[:]
    for key in ("hostname", "extra_hosts"):
        if part := guest.fields.get(key):
            guest.left_out(part, key, f"the service uses that of {owner.name}: set it there")


def _text(fields: ComposeMap, key: str) -> str:
    part = fields.get(key)
    return (part.text or "") if isinstance(part, ComposeText) else ""


def _is_empty(part: ComposePart) -> bool:
    if isinstance(part, ComposeText):
        return not part.text
    return not (part.members if isinstance(part, ComposeMap) else part.items)


NETWORK_MODE_FIELDS: dict[str, ServiceFieldReader] = {_KEY: _network_mode}
