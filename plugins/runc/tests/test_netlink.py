"""Compares the encoding and decoding of netlink messages with pyroute2's."""

import socket
import struct
from ipaddress import IPv4Network

from diegod.oci.network import netlink
from hypothesis import given
from hypothesis import strategies as st
from pyroute2.netlink.rtnl.ifaddrmsg import ifaddrmsg
from pyroute2.netlink.rtnl.ifinfmsg import ifinfmsg
from pyroute2.netlink.rtnl.rtmsg import rtmsg

MAC = "02:00:0a:ff:00:07"
names = st.text("abcdef012", min_size=1, max_size=15)  # all lengths, to test the padding


def read(kind, request):
    message = kind(request.packed())
    message.decode()
    assert message["header"]["length"] == len(request.packed())
    return message


@given(names, names)
def test_veth_request_decodes_with_pyroute2(outer, inner):
    link = read(ifinfmsg, netlink.veth(outer, 7, 11, inner, MAC, 1420))
    assert [link.get(key) for key in ("ifname", "master", "mtu", "flags")] == [outer, 7, 1420, 1]
    assert link.get_nested("IFLA_LINKINFO", "IFLA_INFO_KIND") == "veth"
    peer = link.get_nested("IFLA_LINKINFO", "IFLA_INFO_DATA", "VETH_INFO_PEER")
    assert [peer.get(key) for key in ("ifname", "address", "mtu")] == [inner, MAC, 1420]
    assert peer.get_attr("IFLA_NET_NS_FD") == 11


def test_bridge_and_hairpin_requests_decode_with_pyroute2():
    link = read(ifinfmsg, netlink.bridge("dg1", MAC))
    assert [link.get(key) for key in ("ifname", "address", "flags")] == ["dg1", MAC, 1]
    assert link.get_nested("IFLA_LINKINFO", "IFLA_INFO_KIND") == "bridge"
    port = read(ifinfmsg, netlink.hairpin("dv1"))
    assert port.get_nested("IFLA_LINKINFO", "IFLA_INFO_SLAVE_DATA", "IFLA_BRPORT_MODE") == 1
    assert port["change"] == 0


def test_address_and_default_route_requests_decode_with_pyroute2():
    own = read(ifaddrmsg, netlink.address(3, "10.9.0.2", 23))
    assert [own.get(key) for key in ("index", "local", "prefixlen")] == [3, "10.9.0.2", 23]
    default = read(rtmsg, netlink.default_route("10.9.0.1"))
    assert [default[key] for key in ("dst_len", "table", "proto", "type")] == [0, 254, 4, 1]
    assert default.get_attr("RTA_GATEWAY") == "10.9.0.1"


def test_routes_lists_only_unicast_routes_other_than_the_default(monkeypatch):
    def route(target, prefix_length, kind):
        message = rtmsg()
        message.update(family=socket.AF_INET, dst_len=prefix_length, type=kind)
        message["attrs"] = [["RTA_TABLE", 254], ["RTA_DST", target], ["RTA_OIF", 2]]
        message.encode()
        return bytes(message.data[16:])

    replies = [route("10.0.0.0", 0, 1), route("10.9.0.0", 23, 1), route("10.9.0.1", 32, 2)]
    monkeypatch.setattr(netlink.Netlink, "_dump", lambda *_: replies)
    with netlink.Netlink() as kernel:
        assert kernel.routes() == [IPv4Network("10.9.0.0/23")]


def test_address_and_route_lookups_find_the_loopback_interface():
    with netlink.Netlink() as kernel:
        assert (kernel.link_with("127.0.0.1"), kernel.outgoing_link("127.0.0.9")) == ("lo", "lo")
        assert kernel.link_with("127.0.0.9") == ""


@given(st.binary(max_size=64))
def test_parser_terminates_on_arbitrary_bytes(data):
    found = list(netlink.parts(data, struct.Struct("=HH")))
    assert sum(4 + len(body) for _, body in found) <= len(data)


def test_local_route_mtu_and_delete_requests_decode_with_pyroute2():
    route = read(rtmsg, netlink.local_table_route("127.0.0.11", "10.9.0.1", "10.9.0.2"))
    assert [route[key] for key in ("dst_len", "table", "type")] == [32, 255, 1]
    assert [route.get_attr(f"RTA_{key}") for key in ("DST", "GATEWAY", "PREFSRC")] == [
        "127.0.0.11",
        "10.9.0.1",
        "10.9.0.2",
    ]
    link = read(ifinfmsg, netlink.set_mtu("eth0", 1400))
    assert [link.get(key) for key in ("ifname", "mtu", "change")] == ["eth0", 1400, 0]
    removed = read(ifaddrmsg, netlink.delete_address(3, "10.9.0.1", 23))
    assert (removed["header"]["type"], removed.get("local")) == (21, "10.9.0.1")
