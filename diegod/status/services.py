"""Summarizes the health of an LRP's instances, for `explain` and the dashboard."""

from collections.abc import Collection
from enum import StrEnum

from diegod.models.lifecycle.instance_counts import instance_counts
from diegod.models.lifecycle.listening import listening_problem
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp


class ServiceState(StrEnum):
    RUNNING = "running"
    STOPPED = "stopped"
    EXITED = "exited"
    PENDING = "pending"
    STARTING = "starting"
    CRASHING = "crashing"
    UNHEALTHY = "unhealthy"
    UNREACHABLE = "unreachable"
    FAILING = "failing"  # its instances run, but many of its requests get a 5xx response

    @property
    def is_failure(self) -> bool:
        return self in (self.CRASHING, self.UNHEALTHY, self.UNREACHABLE, self.FAILING)


def service_state(lrp: DesiredLrp, instances: Collection[ActualLrp]) -> ServiceState:
    counts = instance_counts(instances)
    if lrp.stopped or lrp.removing or not (instances or lrp.instances):
        return ServiceState.STOPPED
    if counts.crashed or any(each.crash_count and not each.routable for each in instances):
        return ServiceState.CRASHING
    if counts.unhealthy or counts.suspect:
        return ServiceState.UNHEALTHY
    if why_unreachable(lrp, instances):
        return ServiceState.UNREACHABLE
    if counts.unclaimed or counts.claimed or counts.running + counts.finished < lrp.instances:
        return ServiceState.STARTING if counts.claimed else ServiceState.PENDING
    return ServiceState.RUNNING if counts.running or counts.evacuating else ServiceState.EXITED


def why_unreachable(lrp: DesiredLrp, instances: Collection[ActualLrp]) -> str:
    """Describe a serving instance that listens on none of its ports, or not on a routed one.

    A worker often shares the image of a server, so it need not listen on the image's ports.
    """
    has_own_ports = not lrp.ports or not all(each.inferred for each in lrp.ports)
    routed = {each.port for each in lrp.routes.http} | {each.port for each in lrp.routes.tcp}
    for row in instances:
        ports = row.listening
        is_silent = has_own_ports and not ports.open_ports
        is_closed = is_silent or routed & {*ports.closed_ports, *ports.loopback_ports}
        if row.routable and is_closed and (problem := listening_problem(ports)):
            return problem
    return ""
