"""Selects the instances of a service that receive new connections. Pure."""

from collections.abc import Iterable

from diegod.internal.v1.ring_pb2 import ServiceInstance


def preferred(instances: Iterable[ServiceInstance]) -> dict[str, ServiceInstance]:
    """Return the best of the serving instances, by guid.

    Instances on missing cells are used only if there is no other. Among the rest, those whose
    status check does not pass are used only if there is no other.
    """
    serving = [each for each in instances if each.state == ServiceInstance.SERVING]
    best = min(map(_rank, serving), default=None)
    return {each.instance_guid: each for each in serving if _rank(each) == best}


def _rank(instance: ServiceInstance) -> tuple[bool, bool]:
    return instance.suspect, instance.unproven
