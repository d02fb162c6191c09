"""JoinNetwork: who may join, which values are accepted, and who sees the result."""

from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import ring_pb2 as api
from diegod.models.errors import Reason
from diegod.models.validation.network_node_rules import node_problems
from diegod.raftbbs.api.internal.mesh import MeshService
from diegod.raftbbs.api.internal.network_nodes import NetworkNodeService
from diegod.raftbbs.api.workloads.watch import EventService
from diegod.security.identity import Principal
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.record_pb2 import NetworkNode
from tests.unit.raftbbs.bbs import ANN, C1, C2, Bbs, refused, running

SUBNET = {"backend": "runc", "bridge": "dg0", "subnet": "10.200.0.0/23", "prefix_length": 23}


def a_node(**fields: Any) -> NetworkNode:
    usual = {"cell_id": "c1", "host": "192.0.2.1", "machine_id": "m", "subnets": [SUBNET]}
    return NetworkNode(**(usual | fields))


async def join(bbs: Bbs, caller: Principal, node: NetworkNode, *more_ranges: str) -> NetworkNode:
    service = NetworkNodeService(bbs.handle, ["10.48.0.0/23", *more_ranges])
    return (await service.join(api.JoinNetworkRequest(node=node), caller)).node


@pytest.mark.parametrize(
    ("path", "value"),
    [
        *(("host", each) for each in ("", "-f", "a b", "a\n", "fe80::1%eth0")),
        ("machine_id", ""),
        ("mesh", 7),
        ("cannot_isolate", "two\nlines"),
        *((each, 65_536) for each in ("last_host_port", "cell_port", "vxlan_port")),
        ("first_host_port", 2),
        *(("host_addresses", each) for each in (["host"], ["::1%a b"], ["::1"] * 257)),
        *(
            ("host_networks", [each])
            for each in ("10.0.0.1/8", "10.0.0.0/255.0.0.0", "fe80::%a/64")
        ),
        ("host_networks", ["10.0.0.0/8"] * 1025),
        ("subnets", [SUBNET, SUBNET]),
        ("subnets", [SUBNET | {"backend": f"b{number}"} for number in range(9)]),
        ("subnets[0].backend", ""),
        *(("subnets[0].bridge", each) for each in ("", 'a"b', "a" * 16)),
        *(
            ("subnets[0].subnet", each)
            for each in (
                "",
                "10.0.0.1/24",
                "fd00::/64",
                "8.0.0.0/5",
                "240.0.0.0/23",
                "127.0.0.0/23",
            )
        ),
        *(("subnets[0].prefix_length", each) for each in (0, 31)),
    ],
)
def test_every_field_is_validated(path: str, value: object) -> None:
    field = path.removeprefix("subnets[0].")
    node = a_node(**{field: value}) if field == path else a_node(subnets=[SUBNET | {field: value}])
    assert [problem.path for problem in node_problems(node)] == [path]


@pytest.mark.parametrize("host", ["cell-1.example.com", "2001:db8::1"])
def test_a_cell_without_a_bridge_is_valid(host: str) -> None:
    node = a_node(host=host, subnets=[], host_addresses=["::1"], host_networks=["fd00::/8"])
    assert list(node_problems(node)) == []


async def test_a_cell_joins_only_as_itself_and_with_valid_values(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        assert (await refused(join(bbs, C2, a_node()))).reason is Reason.PERMISSION_DENIED
        assert (await refused(join(bbs, C1, a_node(host="")))).reason is Reason.INVALID_REQUEST


async def test_a_repeated_join_adds_no_log_entry_until_its_conflict_is_resolved(
    tmp_path: Path,
) -> None:
    async with running(tmp_path / "m1") as bbs:
        fixed = [SUBNET | {"fixed": True}]
        nodes = {C1: a_node(subnets=fixed), C2: a_node(cell_id="c2", subnets=fixed)}
        stored = [await join(bbs, cell, node) for cell, node in nodes.items()]
        assert [bool(each.subnets[0].conflict) for each in stored] == [False, True]
        entries = bbs.member.leadership.log_last
        assert [await join(bbs, cell, node) for cell, node in nodes.items()] == stored
        assert bbs.member.leadership.log_last == entries
        await join(bbs, C1, a_node(subnets=[]))
        assert (await join(bbs, C2, nodes[C2])).subnets[0].allotted == SUBNET["subnet"]


async def test_the_mesh_has_the_subnets_of_routed_cells(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        mesh = MeshService(bbs.handle)
        machine = api.MeshNode(public_key="k" * 44, host="192.0.2.1", port=1, subnets=["0.0.0.0/0"])
        await mesh.keep(api.KeepMeshNodeRequest(node=machine), C1)
        allotted = (await join(bbs, C1, a_node())).subnets[0].allotted
        assert (await mesh.read(api.ReadMeshRequest(), C1)).nodes[0].subnets == []
        await join(bbs, C1, a_node(subnets=[SUBNET | {"subnet": allotted}]))
        assert (await mesh.read(api.ReadMeshRequest(), C1)).nodes[0].subnets == ["10.48.0.0/23"]


@pytest.mark.parametrize(("kinds", "expected"), [([], 0), (["network_node"], 1)])
async def test_only_a_watch_that_names_the_kind_receives_nodes(
    tmp_path: Path, kinds: list[str], expected: int
) -> None:
    async with running(tmp_path / "m1") as bbs:
        await join(bbs, C1, a_node())
        replies: Any = EventService(bbs.handle).watch(WatchRequest(kinds=kinds), ANN)
        assert len((await anext(replies)).rows) == expected
        await replies.aclose()


async def test_an_empty_cell_leaves_a_new_host_network_if_a_subnet_is_free(tmp_path: Path) -> None:
    old, free = "10.48.0.0/23", "10.49.0.0/23"
    node = a_node(subnets=[SUBNET | {"subnet": old}])
    async with running(tmp_path / "m1") as bbs:
        await join(bbs, C1, node)
        await join(
            bbs,
            C2,
            a_node(cell_id="c2", machine_id="n", subnets=[], host_networks=["10.48.0.0/16"]),
        )
        assert (await join(bbs, C1, node)).subnets[0].allotted == old
        assert (await join(bbs, C1, node, free)).subnets[0].allotted == free
