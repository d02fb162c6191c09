"""Adds a definition's network mode and published ports to a container's specification. Pure."""

from dataclasses import replace

from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import BackendError, ContainerSpec, NetworkMode, PublishedRange
from diegod.models.network.published_ports import canonical_ip
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, PublishedPort

_MODES = {
    ContainerOptions.HOST: NetworkMode.HOST,
    ContainerOptions.NONE: NetworkMode.NONE,
    ContainerOptions.SHARED: NetworkMode.SHARED,
}


def with_network(spec: ContainerSpec, work: ContainerWork) -> ContainerSpec:
    """Raises BackendError if the mode would bypass the egress rules of the domain."""
    definition = work.definition
    mode = _MODES.get(definition.container.network_mode)
    if mode is None:
        if not isinstance(definition, LrpDefinition) or not definition.published_ports:
            return spec
        published = tuple(map(_range, definition.published_ports))
        return replace(spec, options=replace(spec.options, published_ports=published))
    if mode is NetworkMode.HOST and work.domain_egress:
        raise BackendError(
            f"network_mode: the host's network would bypass the egress rules of domain "
            f"{definition.domain}. Remove those rules, or use another domain"
        )
    # A guest has the egress rules of its owner, which include those of their domain.
    options = replace(
        spec.options, network_mode=mode, network_owner=work.network_owner, egress=None
    )
    hostname = spec.hostname if mode is NetworkMode.NONE else definition.hostname
    return replace(spec, options=options, ports=(), hostname=hostname)


def _range(port: PublishedPort) -> PublishedRange:
    count, host_ip = max(port.count, 1), canonical_ip(port.host_ip)
    return PublishedRange(port.host_port, port.container_port, count, port.udp, host_ip)
