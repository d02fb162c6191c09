"""Decides what the network modes of two workloads mean for a connection between them. Pure."""

from dataclasses import dataclass

from diegod.cli.observe.reach_checks import ReachCheck, ReachQuestion, ReachResult, port_text
from diegod.v1.definition_pb2 import ContainerOptions

_CHECK = "network"


@dataclass(frozen=True)
class NetworkInUse:
    """The network of a workload. A guest (`network_mode: service:NAME`) uses that of its owner."""

    owner: str  # the name of the workload that has the network
    owner_guid: str
    mode: ContainerOptions.NetworkMode.ValueType  # of the owner
    has_published_ports: bool = False


def network_mode_check(
    connection: ReachQuestion, own: NetworkInUse, theirs: NetworkInUse
) -> ReachCheck | None:
    """Return the check that decides the question. None: the rules of the cluster network do."""
    source, to, port = connection.source, connection.destination, connection.port
    if own.owner_guid == theirs.owner_guid and source.guid != to.guid:
        text = f"both use the network of {own.owner}, and reach each other at localhost"
        return ReachCheck(_CHECK, ReachResult.OK, "same_network", text)
    for name, network in ((source.name, own), (to.name, theirs)):
        if network.mode == ContainerOptions.NONE:
            text = f"{name} has only a loopback interface, because of network_mode none"
            fix = f"remove the network mode of {network.owner}"
            return ReachCheck(_CHECK, ReachResult.BLOCKED, "no_network", text, fix)
    if theirs.owner_guid != to.guid:
        text = f"{to.name} uses the network of {theirs.owner}, so its own name has no address"
        fix = f"connect to {theirs.owner} instead"
        return ReachCheck(_CHECK, ReachResult.BLOCKED, "network_of_other", text, fix)
    if own.mode == ContainerOptions.HOST:
        return _from_host(connection, theirs)
    declared = to.callee.declared
    if theirs.mode == ContainerOptions.HOST and not (port in declared if port else declared):
        what = f"port {port_text(port)}" if port else "any port"
        text = f"{to.name} uses the host's network, and does not declare {what}"
        fix = f"add the port to `expose` or `ports` of {to.name}"
        return ReachCheck(_CHECK, ReachResult.BLOCKED, "undeclared_port", text, fix)
    return None


def _from_host(connection: ReachQuestion, theirs: NetworkInUse) -> ReachCheck:
    name = connection.destination.name
    text = f"{connection.source.name} uses the host's network, where {name} does not resolve"
    if theirs.has_published_ports or theirs.mode == ContainerOptions.HOST:
        fix = f"connect to the port that {name} opens on its cell, at the cell's address"
        return ReachCheck(_CHECK, ReachResult.PARTLY, "host_network", text, fix)
    fix = f"publish a port of {name}, and connect to that port"
    return ReachCheck(_CHECK, ReachResult.BLOCKED, "host_network", text, fix)
