"""Converts the fields that name a service or separate it from others.

They are `container_name`, `hostname`, `domainname`, `networks`, `links` and `extra_hosts`.
"""

from collections.abc import Iterator, Mapping

from diegod.models.network.reachability import DEFAULT_NETWORK
from diegod.models.network.workload_names import HOST_GATEWAY, aliases_of, guid_of
from diegod.models.validation import name_rules
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart, listed, mapping
from diegod.specs.compose.networking.network_modes import mode_of
from diegod.specs.compose.networking.network_options import report_driver_options
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.compose.storage.named_volumes import is_external
from diegod.specs.extra_hosts import extra_host_entry
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition

_NO_DNS_NAME = "the service runs as a task, which has no DNS name"
_ADDRESSES = "containers get their addresses from their cell: use the service's name"
_NO_EQUIVALENT = "a network only connects and separates services, and has no settings"
#: Setting of a service's network, or of a top-level network -> why it is ignored.
_IGNORED = dict.fromkeys(("ipv4_address", "ipv6_address", "link_local_ips", "ipam"), _ADDRESSES)
#: Settings of a top-level network that are applied, or make no difference to its services.
_HARMLESS = ("name", "driver", "labels", "attachable", "external", "internal", "driver_opts")


def add_alias(lrp: LrpDefinition, alias: str) -> str:
    """Add a DNS name unless the LRP has it already. Return why it is invalid, or ""."""
    if problem := next(name_rules.alias("", alias), None):
        return problem.message
    if alias.lower() not in (lrp.process_guid.lower(), *map(str.lower, lrp.aliases)):
        lrp.aliases.append(alias)
    return ""


def _alias(service: ComposeService, part: ComposePart, path: str) -> None:
    if not isinstance(service.definition, LrpDefinition):
        service.left_out(part, path, _NO_DNS_NAME)
    elif why := add_alias(service.definition, values.text(part)):
        service.left_out(part, path, why)


def _hostname(service: ComposeService, part: ComposePart, path: str) -> None:
    name = values.text(part)
    if problem := next(name_rules.hostname("", name), None):
        service.left_out(part, path, problem.message)
    else:
        service.definition.hostname = name


def _domainname(service: ComposeService, part: ComposePart, path: str) -> None:
    hostname = service.fields.get("hostname")
    if hostname is None or not isinstance(service.definition, LrpDefinition):
        service.left_out(part, path, "it is used only with the `hostname` of an LRP")
        return
    full_name = f"{values.text(hostname)}.{values.text(part)}"
    if why := add_alias(service.definition, full_name):
        service.left_out(part, path, why)
    else:
        service.changed(part, path, f"{full_name} is a DNS alias; the NIS domain name is not set")


def _extra_hosts(service: ComposeService, part: ComposePart, path: str) -> None:
    if isinstance(part, ComposeMap):
        members = part.members.items()
        texts = [f"{name}={values.text(each)}" for name, given in members for each in listed(given)]
    else:
        texts = [values.text(each) for each in listed(part)]
    service.definition.extra_hosts.extend(dict.fromkeys(map(extra_host_entry, texts)))
    uses_gateway = any(each.endswith(f":{HOST_GATEWAY}") for each in service.definition.extra_hosts)
    if uses_gateway and mode_of(service.fields) == ContainerOptions.BRIDGE:
        how = (
            "host-gateway is the service's cell. To reach its host's own processes, set "
            "host_access = true under [backends.runc] there"
        )
        service.changed(part, path, how)


def _networks(service: ComposeService, part: ComposePart, path: str) -> None:
    if isinstance(part, ComposeMap):
        given = {name: mapping(settings) for name, settings in part.members.items()}
    else:
        given = {values.text(each): ComposeMap({}, each.place, {}) for each in listed(part)}
    for name, settings in given.items():
        if name != DEFAULT_NETWORK and name not in service.around.networks.members:
            raise ComposeError(f"{name} is not declared in the top-level `networks`", part.place)
        for key, value in settings.members.items():
            here = f"{path}.{name}.{key}"
            if key == "aliases":
                for each in listed(value):
                    _alias(service, each, here)
            elif not key.startswith("x-"):
                service.left_out(value, here, _IGNORED.get(key, _NO_EQUIVALENT))
    if set(given) != {DEFAULT_NETWORK}:
        service.definition.networks.extend(sorted(given))


def declared_name(key: str, settings: ComposeMap) -> str:
    """Return the name under which other projects find a top-level network, if the file sets one."""
    external = settings.get("external")
    name = (external.get("name") if isinstance(external, ComposeMap) else None) or settings.get(
        "name"
    )
    if name is None:
        return key if is_external(settings) else ""
    text = values.text(name)
    if text and (problem := next(name_rules.network("", text), None)):
        raise ComposeError(problem.message, name.place)
    return text


def report_networks(networks: ComposeMap, log: ConversionReport) -> None:
    """Report the settings of the top-level `networks` that have no equivalent."""
    for name, part in networks.members.items():
        path = f"networks.{name}"
        with log.refusing(networks.keys[name], path):
            settings = mapping(part)
            if declared_name(name, settings) == "none":
                why = "this is an ordinary network with outbound access: use `network_mode: none`"
                log.add(part.place, path, Conversion.CHANGED, why, breaking=True)
            if options := settings.get("driver_opts"):
                report_driver_options(options, f"{path}.driver_opts", log)
            if internal := settings.get("internal"):
                values.truth(internal)  # `network_modes` applies it
            for key, place in settings.keys.items():
                if key not in _HARMLESS and not key.startswith("x-"):
                    why = _IGNORED.get(key, _NO_EQUIVALENT)
                    log.add(place, f"{path}.{key}", Conversion.LEFT_OUT, why)


def endpoint_mode(service: ComposeService, part: ComposePart, path: str) -> None:
    mode = values.text(part)
    if mode not in ("vip", "dnsrr"):
        raise ComposeError("must be vip or dnsrr", part.place)
    if not isinstance(service.definition, LrpDefinition):
        service.left_out(part, path, _NO_DNS_NAME)
    elif mode == "dnsrr":
        service.definition.dns_mode = LrpDefinition.ROUND_ROBIN


def add_links(services: Mapping[str, ComposeService]) -> None:
    """Make each link's alias an alias of its target, unless another service has that name."""
    for service in services.values():
        with service.log.refusing(service.fields.place, f"{service.path}.links"):
            for part, target, alias in _links(service):
                if why := _link(services, target, alias):
                    service.left_out(part, "links", why)
                else:
                    service.log.add(part.place, f"{service.path}.links", Conversion.TAKEN)


def _links(service: ComposeService) -> Iterator[tuple[ComposePart, str, str]]:
    links = service.fields.get("links")
    for part in listed(links) if links else ():
        target, _, alias = values.text(part).partition(":")
        yield part, target, alias or target


def _link(services: Mapping[str, ComposeService], target: str, alias: str) -> str:
    """Return why the link has no effect, or ""."""
    if target not in services:
        return f"service {target} is not defined, or is in an inactive profile"
    lrp = services[target].definition
    if not isinstance(lrp, LrpDefinition):
        return f"{target} runs as a task, which has no DNS name"
    for name, other in services.items():
        if name != target and alias != target and alias.lower() in _dns_names(other):
            return f"{alias} is already a name of {name}, and names apply to the whole project"
    return add_alias(lrp, alias)


def _dns_names(service: ComposeService) -> list[str]:
    lrp = service.definition
    return [guid_of(lrp).lower(), *aliases_of(lrp)] if isinstance(lrp, LrpDefinition) else []


NAME_FIELDS: dict[str, ServiceFieldReader] = {
    "container_name": _alias,
    "hostname": _hostname,
    "domainname": _domainname,
    "extra_hosts": _extra_hosts,
    "networks": _networks,
}
