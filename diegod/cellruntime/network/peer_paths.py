"""Maintains the path to each cell. A path is chosen again only if its inputs have changed."""

from collections.abc import Mapping
from dataclasses import replace

from diegod.cellruntime.network.paths import PeerPath, choose_path, is_same_machine
from diegod.models.network.feed_rows import routed_subnets
from diegod.rpc.service_feed import ServiceFeed
from diegod.v1.record_pb2 import NetworkNode


class PeerPaths:
    def __init__(self, feed: ServiceFeed) -> None:
        self._feed = feed
        self._inputs: object = None
        self._own_inputs: object = None  # those that affect every path
        self._peer_inputs: Mapping[str, tuple[NetworkNode, str, str]] = {}
        #: By cell id, including this cell. It is replaced when it changes, never modified.
        self.paths: Mapping[str, PeerPath] = {}
        self.local_bridges: set[str] = set()  # of all cells on this machine
        #: If this cell is not routed: a routed cell of its machine, which manages the tunnels.
        self.tunnel_owner: NetworkNode | None = None

    def update(self, own: NetworkNode) -> bool:
        """Return whether a path may have changed."""
        feed, peers = self._feed, self._feed.directory.peers
        listed = peers.get(own.cell_id)
        if listed is not None and not any(each.allotted for each in own.subnets):
            _copy_allotment(listed.node, own)  # the feed was faster than the reply to the join
        inputs = (own, feed.directory.peers_version, feed.ips())
        earlier, self._inputs = self._inputs, inputs
        if inputs == earlier:
            return False
        nodes = {cell_id: peer.node for cell_id, peer in peers.items()} | {own.cell_id: own}
        local = [node for node in nodes.values() if is_same_machine(own, node)]
        self.local_bridges = {each.bridge for node in local for each in node.subnets}
        routed = next(filter(routed_subnets, local), None)
        self.tunnel_owner = None if routed_subnets(own) else routed
        own_inputs = (own, feed.plain_ip_of(own.host), self.tunnel_owner)
        known = self._peer_inputs if own_inputs == self._own_inputs else {}
        found = {c: (n, feed.plain_ip_of(n.host), feed.ip_of(n.host)) for c, n in nodes.items()}
        if found == known:
            return False
        self.paths = {
            c: self.paths[c] if known.get(c) == each else _choose(*own_inputs, PeerPath(*each))
            for c, each in found.items()
        }
        self._own_inputs, self._peer_inputs = own_inputs, found
        return True


def _choose(own: NetworkNode, own_ip: str, owner: NetworkNode | None, found: PeerPath) -> PeerPath:
    path = choose_path(own, own_ip, found)
    if owner is None:
        return path
    # This cell's table also filters the owner's VXLAN packets.
    return replace(path, accepts_vxlan=choose_path(owner, own_ip, found).accepts_vxlan)


def _copy_allotment(listed: NetworkNode, own: NetworkNode) -> None:
    allotted = {each.backend: each.allotted for each in listed.subnets}
    for subnet in own.subnets:
        subnet.allotted = allotted.get(subnet.backend, "")
