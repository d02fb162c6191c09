"""Distinguishes a planned restart of a service from an outage. Pure.

A pause starts when the cluster stops the last serving instance in order to replace it. It ends when
a replacement serves, when an instance crashes, when the service is stopped, or after a limit.
"""

from collections.abc import Sequence

from diegod.internal.v1.ring_pb2 import Service, ServiceInstance

#: 30 s for the running requests of the old instance, and 30 s for the restart.
PAUSE_S_MAX = 60.0


class Pauses:
    def __init__(self) -> None:
        self._deadlines: dict[str, float] = {}  # by process guid
        self._stopping: dict[str, set[str]] = {}  # the instances that have had their pause

    @property
    def next_deadline(self) -> float | None:
        return min(self._deadlines.values(), default=None)

    def expire(self, now: float) -> set[str]:
        """End the pauses that have reached the limit, and return their services."""
        expired = {guid for guid, deadline in self._deadlines.items() if deadline <= now}
        for guid in expired:
            del self._deadlines[guid]
        return expired

    def update(
        self,
        guid: str,
        service: Service | None,
        instances: Sequence[ServiceInstance],
        now: float,
        *,
        has_crashed: bool,
        is_first_table: bool,
    ) -> set[int]:
        """Follow a change of a service. Return the container ports whose requests must wait.

        A router that has just started may have missed the stop, so it relies on the rollout.
        """
        known = self._stopping.pop(guid, set())
        if service is None or service.is_stopped:
            self._deadlines.pop(guid, None)
            return set()
        if stopping := {each.instance_guid for each in instances if _is_replaced(each, service)}:
            self._stopping[guid] = stopping
        unserved = _unserved_ports(service, instances)
        is_serving = any(each.state == ServiceInstance.SERVING for each in instances)
        if not is_serving and (stopping - known or (is_first_table and service.is_restarting)):
            self._deadlines[guid] = now + PAUSE_S_MAX
        elif has_crashed or not unserved:
            self._deadlines.pop(guid, None)
        return unserved if guid in self._deadlines else set()


def _is_replaced(instance: ServiceInstance, service: Service) -> bool:
    """Whether the instance gets a replacement. A global LRP has no number of instances."""
    return instance.stopping and (instance.index < service.instances or not service.instances)


def _unserved_ports(service: Service, instances: Sequence[ServiceInstance]) -> set[int]:
    """An instance without a health check serves before it listens."""
    ports = {each.container_port for each in service.ports}
    for each in instances:
        if each.state == ServiceInstance.SERVING:
            ports.intersection_update(each.listening.closed_ports)
    return ports
