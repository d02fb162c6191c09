"""A deployment warns if some cells cannot reach its database."""

from diegod.status.database_reachability import tunnel_warning
from diegod.v1.cluster_pb2 import GetNetworkReply


def test_public_machines_without_wireguard_get_the_fix():
    network = GetNetworkReply(nodes=[{"cell_id": f"m{n}", "host": f"203.0.113.{n}"} for n in "123"])
    network.problems.add(
        cell_id="m2", peer_cell_id="m1", cause="PUBLIC_ADDRESSES", uses_host_ports=True
    )
    assert "containers on m2 cannot" in tunnel_warning("shop", "m1", network)
    assert "allow WireGuard's UDP port" in tunnel_warning("shop", "m2", network)
    assert tunnel_warning("shop", "m3", network) == ""
