"""Selects the instances of a service that receive new connections."""

from collections.abc import Iterable, Sequence

from diegod.internal.v1.ring_pb2 import ServiceInstance
from diegod.models.lifecycle.listening import missing_ports


def preferred(instances: Iterable[ServiceInstance]) -> dict[str, ServiceInstance]:
    """Return the serving instances that should receive new connections, by guid.

    Three filters apply in order. They exclude instances on missing cells, instances that do not
    listen yet, and instances whose status check does not pass. A filter is skipped if it would
    exclude every remaining instance.
    """
    serving = [each for each in instances if each.state == ServiceInstance.SERVING]
    present = [each for each in serving if not each.suspect] or serving
    return {each.instance_guid: each for each in most_ready(present)}


def most_ready(instances: Sequence[ServiceInstance]) -> list[ServiceInstance]:
    """Return the instances that listen on the most ports.

    If some of these instances pass their status check, return only the instances that pass.
    """
    if any(each.listening.closed_ports for each in instances):
        instances = _most_listening(instances)
    return [each for each in instances if not each.unproven] or list(instances)


def _most_listening(instances: Sequence[ServiceInstance]) -> list[ServiceInstance]:
    open_ports: set[int] = set()
    for each in instances:
        if each.HasField("listening"):
            open_ports.update(each.listening.open_ports)
        else:  # its cell does not report them
            open_ports.update(port.container_port for port in each.ports)
    missing = [len(missing_ports(each.listening, open_ports)) for each in instances]
    fewest = min(missing)
    return [each for each, count in zip(instances, missing, strict=True) if count == fewest]
