"""What a definition's `network_mode` means for its ports and for earlier releases. Pure."""

from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition, TaskDefinition

Definition = TaskDefinition | LrpDefinition


def uses_host_network(definition: Definition) -> bool:
    return definition.container.network_mode == ContainerOptions.HOST


def can_have_ports(definition: Definition) -> bool:
    """A container without a network, or in that of another LRP, has no ports of its own."""
    return definition.container.network_mode in (ContainerOptions.BRIDGE, ContainerOptions.HOST)


def takes_image_ports(lrp: LrpDefinition) -> bool:
    """Whether its image's exposed ports may be declared for it. Each would get a host port."""
    return lrp.container.network_mode == ContainerOptions.BRIDGE and not lrp.published_ports


def requested_host_ports(definition: Definition) -> tuple[int, ...]:
    """Return the host port for each of `ports`. 0: the cell picks one."""
    if not isinstance(definition, LrpDefinition):
        return ()
    if uses_host_network(definition):
        return tuple(each.container_port for each in definition.ports)
    return tuple(each.host_port for each in definition.ports)


def remove_network_mode(definition: Definition) -> None:
    """Remove `network_mode` and `internal`, which earlier releases do not have."""
    options = definition.container
    if options.network_mode or options.internal:
        options.network_mode, options.network_of, options.internal = options.BRIDGE, "", False
        if not options.ListFields():
            definition.ClearField("container")
