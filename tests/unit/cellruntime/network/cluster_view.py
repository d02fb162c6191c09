"""A cluster as one cell sees it, for the tests of the cell's network. Cell N is at 192.168.7.N and
has the subnet 10.48.N.0/24. The tests' own cell is number 1."""

from dataclasses import dataclass, field

from diegod.cellruntime.network.forwarding_plan import ForwardingPlan, Topology
from diegod.cellruntime.network.liveness import Reach
from diegod.cellruntime.network.local_containers import LocalContainer
from diegod.cellruntime.network.paths import PeerPath, choose_path
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance, WatchServicesReply
from diegod.models.network.reachability import Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.v1.definition_pb2 import PortMapping
from diegod.v1.record_pb2 import ContainerSubnet, MappedPort, NetworkNode

VIP = "240.0.8.0"


def node(number, subnet="", **fields):
    subnet = subnet or f"10.48.{number}.0/24"
    return NetworkNode(
        **{
            "cell_id": f"cell-{number}",
            "host": f"192.168.7.{number}",
            "machine_id": f"machine-{number}",
            "subnets": [ContainerSubnet(bridge=f"dg{number}", subnet=subnet, allotted=subnet)],
            "first_host_port": 61000,
            "last_host_port": 61999,
            "vxlan_port": 8473,
            **fields,
        }
    )


def path_to(peer, own=None, ports_ip=None):
    own = own or node(1)
    found = PeerPath(peer, peer.host, peer.host if ports_ip is None else ports_ip)
    return choose_path(own, own.host, found)


def service(guid="web", domain="shop", vip=VIP, **fields):
    ports = [PortMapping(container_port=80, udp=True)]
    return Service(process_guid=guid, domain=domain, virtual_address=vip, ports=ports, **fields)


def instance(cell, slot, index=0, guid="web", state=ServiceInstance.SERVING, **fields):
    return ServiceInstance(
        instance_guid=f"{cell}-{slot}",
        process_guid=guid,
        index=index,
        state=state,
        cell_id=f"cell-{cell}",
        address=f"192.168.7.{cell}",
        ports=[MappedPort(container_port=80, host_port=61000 + slot)],
        **{"container_address": f"10.48.{cell}.{slot}", **fields},
    )


def gone(cell, slot):
    return ServiceInstance(instance_guid=f"{cell}-{slot}")


def container(slot, domain="shop", networks=()):
    return LocalContainer(f"10.48.1.{slot}", Scope.of(domain, networks))


@dataclass
class ClusterView:
    containers: list = field(default_factory=lambda: [container(2)])
    reaches: dict = field(default_factory=lambda: {"cell-2": Reach.DIRECT, "cell-3": Reach.DIRECT})
    directory: ServiceDirectory = field(default_factory=ServiceDirectory)
    plan: ForwardingPlan = field(default_factory=ForwardingPlan)
    cells: tuple = (1, 2, 3)
    has_ipv6: bool = False

    def receive(self, *rows, **fields):
        """Apply a reply of the service feed, and return the updated plan."""
        self.directory.take(
            WatchServicesReply(
                services=[row for row in rows if isinstance(row, Service)],
                instances=[row for row in rows if isinstance(row, ServiceInstance)],
                rows_end=True,
                **fields,
            )
        )
        return self.update(self.plan)

    def update(self, plan):
        plan.update(*self.inputs())
        return plan

    def inputs(self):
        paths = {
            f"cell-{number}": path_to(node(number, host_addresses=[f"fd07::{number}"]))
            for number in self.cells
        }
        ips = {path.ip: path.ip for path in paths.values()}
        topology = Topology("192.168.7.1", paths, dict(self.reaches), ips, self.has_ipv6)
        resolvers = {each.scope: "127.1.1.1" for each in self.containers}
        return self.directory, topology, self.containers, resolvers

    def values(self, set_name):
        """Return the elements of one map or set of the plan, by key."""
        return {e.key: e.value for e in self.plan.elements.all() if e.set_name == set_name}
