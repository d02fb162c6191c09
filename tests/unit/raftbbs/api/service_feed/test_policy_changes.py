"""The host ports that the service feed adds to the network policy."""

from diegod.raftbbs.api.service_feed.policy_changes import PolicyChanges
from diegod.v1.record_pb2 import Change, Domain, NetworkPolicy


def test_the_host_ports_of_open_domains_are_sent_while_a_domain_is_confined():
    changes, blog = PolicyChanges(), Domain(domain="blog", confined=True)
    needs = {"host_ports": [5432], "published_ports": [{"host_port": 7000}]}
    changes.note(Change(actual_lrp={"domain": "shop", "cell_id": "c1", "needs": needs}))
    assert changes.with_host_ports(NetworkPolicy()) == NetworkPolicy()
    assert changes.note(Change(domain=blog))
    policy = changes.with_host_ports(NetworkPolicy(domains=[blog]))
    ports = {(each.port.host_port, each.port.udp) for each in policy.ports_closed_to_confined}
    assert ports == {(5432, False), (5432, True), (7000, False)}
    assert not policy.closed_published_ports
