"""Formats the details of one LRP for `lrp show`, one field on each line."""

import shlex
from collections.abc import Iterator, Sequence

from diegod.models.definitions.actions import text_of
from diegod.models.lifecycle.autoscaling import policy_text
from diegod.models.network.published_ports import port_text
from diegod.models.network.route_option_text import options_summary
from diegod.models.network.routes import route_name, route_texts
from diegod.models.network.services import ZONE, names
from diegod.models.network.workload_names import name_of
from diegod.models.quantities import amount_mb
from diegod.status.rollout.canary_texts import split_text
from diegod.v1.definition_pb2 import Check, ContainerOptions, PortMapping
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp
from diegod.views.records import dependency_text, lrp_note, other_states, resources_text, running_of


def lrp_fields(lrp: DesiredLrp, instances: Sequence[ActualLrp] = ()) -> Iterator[tuple[str, str]]:
    """List an LRP's fields as (name, value). Unknown values are empty."""
    definition = lrp.definition
    others = other_states(lrp)
    yield "lrp", name_of(lrp)
    yield "guid", lrp.process_guid if lrp.name else ""
    yield "domain", lrp.domain
    yield "app", lrp.app
    yield "running", running_of(lrp) + (f"  ({others})" if others else "")
    yield "autoscaling", policy_text(lrp.autoscale) if lrp.HasField("autoscale") else ""
    yield "rootfs", definition.rootfs
    yield "backend", definition.container.backend
    yield "setup", text_of(definition.setup)
    yield "command", text_of(definition.action)
    yield (
        "sidecars",
        ", ".join(f"{each.name}: {text_of(each.action)}" for each in definition.sidecars),
    )
    yield (
        "ports",
        " ".join(map(_port, definition.ports)),
    )
    yield "published", " ".join(map(port_text, definition.published_ports))
    yield "network mode", _network_mode(definition.container)
    yield "service", _service(lrp)
    yield "aliases", " ".join(definition.aliases)
    yield "hostname", definition.hostname
    yield "extra hosts", " ".join(definition.extra_hosts)
    yield "networks", " ".join(definition.networks)
    yield "routes", " ".join(route_texts(lrp.routes))
    yield "traffic", split_text(lrp, instances) if instances else ""
    for route in lrp.routes.http:
        if summary := options_summary(route):
            yield "route options", f"{route_name(route)}: {', '.join(summary)}"
    yield "checks", " ".join(_check(each) for each in definition.check_definition.checks)
    yield "health command", shlex.join(definition.check_definition.status_check.command)
    yield "resources", f"{resources_text(lrp.needs.resources)} per instance"
    if lrp.needs.may_exceed_memory:
        limit_mb = definition.container.memory_limit_mb
        yield "memory limit", amount_mb(limit_mb) if limit_mb else "none"
    yield "depends on", ", ".join(dependency_text(each) for each in lrp.depends_on)
    yield "annotation", definition.annotation
    yield "version", str(lrp.version or "")
    yield "state", lrp_note(lrp)
    yield "definition", f"revision {lrp.definition_revision}"
    yield "revision", str(lrp.provenance.revision)
    yield "last changed by", lrp.provenance.by
    yield "cause", lrp.provenance.cause


def _service(lrp: DesiredLrp) -> str:
    """Describe how containers reach the LRP."""
    if not lrp.virtual_address:
        return ""
    known_as = [f"{name}.{ZONE}" for name in names(name_of(lrp), lrp.domain)]
    return "  ".join([*known_as, lrp.virtual_address])


def _check(check: Check) -> str:
    kind = check.WhichOneof("check")
    if kind == "http_check":
        http = check.http_check
        options = [
            *([f"host {http.host}"] if http.host else []),
            *(f"header {name}" for name in sorted(http.headers)),
            *([f"status {','.join(http.statuses)}"] if http.statuses else []),
        ]
        return f"http:{http.port}{http.path}" + (f" ({', '.join(options)})" if options else "")
    if kind == "tcp_check":
        return f"tcp:{check.tcp_check.port}"
    if kind == "grpc_check":
        service = check.grpc_check.service
        return f"grpc:{check.grpc_check.port}" + (f"/{service}" if service else "")
    if kind == "plugin_check":
        return check.plugin_check.name
    return f"command:{check.command_check.path}"


def _network_mode(options: ContainerOptions) -> str:
    if options.network_of:
        return f"shared with {options.network_of}"
    name = ContainerOptions.NetworkMode.Name(options.network_mode)
    return name.lower() if options.network_mode else ""


def _port(port: PortMapping) -> str:
    fixed = f"{port.host_port}→" if port.host_port else ""
    return f"{port.name}:{fixed}{port.container_port}{'/udp' if port.udp else ''}"
