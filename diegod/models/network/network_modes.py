"""How `network_mode` affects a definition's ports."""

from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, TaskDefinition

Definition = TaskDefinition | LrpDefinition


def uses_host_network(definition: Definition) -> bool:
    return definition.container.network_mode == ContainerOptions.HOST


def can_have_ports(definition: Definition) -> bool:
    """Return False for a container that has no network, or uses the network of another LRP."""
    return definition.container.network_mode in (ContainerOptions.BRIDGE, ContainerOptions.HOST)


def takes_image_ports(lrp: LrpDefinition) -> bool:
    """Return whether the image's exposed ports may be added to `ports`, each with a host port."""
    return lrp.container.network_mode == ContainerOptions.BRIDGE and not lrp.published_ports


def requested_host_ports(definition: Definition) -> tuple[int, ...]:
    """Return the host port for each entry of `ports`. A port of 0 means that the cell picks one."""
    if not isinstance(definition, LrpDefinition):
        return ()
    if uses_host_network(definition):
        return tuple(each.container_port for each in definition.ports)
    return tuple(each.host_port for each in definition.ports)
