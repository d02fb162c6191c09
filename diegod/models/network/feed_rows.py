"""Derives names, network scopes and routed subnets from the records of the service feed.

The service feed is the stream in which the BBS sends services and their addresses to cells and
routers.
"""

from diegod.internal.v1.ring_pb2 import Service, TaskAddress
from diegod.models.network.reachability import Callee, Scope
from diegod.v1.record_pb2 import NetworkNode


def service_name(service: Service) -> str:
    """Return the service's name in its domain."""
    return service.name or service.process_guid


def service_callee(service: Service) -> Callee:
    scope = Scope.of(service.domain, service.networks)
    return Callee.of_lrp(scope, service_name(service), service.ports)


def task_callee(task: TaskAddress) -> Callee:
    return Callee(Scope.of(task.domain, task.networks))


def routed_subnets(node: NetworkNode) -> list[str]:
    """Return the cell's subnets that other cells route to.

    The result is empty unless every backend of the cell uses the subnet that it was allotted.
    """
    is_routed = all(each.subnet == each.allotted for each in node.subnets)
    return [each.subnet for each in node.subnets] if is_routed else []
