"""The checks of ports and network modes that `compose up` runs against the cluster's state."""

from pathlib import Path

import pytest

from diegod.models.definitions.features import CELL_FEATURES
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.lrp_pb2 import ListLrpsReply
from diegod.v1.record_pb2 import Cell, NetworkNode
from tests.unit.cli.compose import test_up
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import an_lrp_row
from tests.unit.client.fake_cluster import FakeCluster

shop = test_up.shop


def prepare(shop: FakeCluster, keys: str, *, machines: int = 1, routers: int = 1) -> None:
    Path("compose.yaml").write_text(f"name: shop\nservices:\n  web: {{image: app, {keys}}}\n")
    nodes = [
        NetworkNode(
            cell_id=f"cell-{n}",
            host=f"192.0.2.{n}",
            host_addresses=[f"192.0.2.{n}"],
            first_host_port=61000,
            last_host_port=62999,
        )
        for n in range(1, machines + 1)
    ]
    reply = GetNetworkReply(cluster_format=8, nodes=nodes, routers=routers)
    shop.calls["ClusterService/GetNetwork"] = reply


@pytest.mark.parametrize("routers", [0, 1])
def test_a_missing_router_is_reported(shop: FakeCluster, run: Run, routers: int) -> None:
    prepare(shop, "ports: ['8080:80']", routers=routers)
    result = run("compose", "up", "-d")
    assert (result.status, "the cluster has no router" in result.err) == (0, not routers)


def test_a_port_on_one_address_places_the_service_there(shop: FakeCluster, run: Run) -> None:
    prepare(shop, "ports: ['192.0.2.2:81:80']", machines=2)
    assert run("compose", "up", "-d").status == 0
    (request,) = shop.asked("LrpService/Desire")
    assert request.definition.placement.constraints == ["cell in cell-2"]


@pytest.mark.parametrize(
    ("keys", "status"),
    [
        ("ports: ['192.0.2.9:81:80']", 2),
        ("ports: ['53:53/udp'], scale: 2", 2),
        ("ports: ['60000-61000:60000-61000/udp']", 4),
    ],
)
def test_nothing_is_stored_if_a_port_is_unusable(
    shop: FakeCluster, run: Run, keys: str, status: int
) -> None:
    prepare(shop, keys)
    assert run("compose", "up", "-d").status == status
    assert not shop.asked("LrpService/Desire")


@pytest.mark.parametrize(("machines", "status"), [(1, 4), (2, 0)])
def test_a_port_of_another_project_needs_another_machine(
    shop: FakeCluster, run: Run, machines: int, status: int
) -> None:
    prepare(shop, "ports: ['53:53/udp']", machines=machines)
    other = an_lrp_row("resolver")
    other.instances = 1
    other.needs.published_ports.add(host_port=53, container_port=53, udp=True)
    shop.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=[other])]
    assert run("compose", "up", "-d").status == status


def test_services_that_connect_through_localhost_share_a_cell(shop: FakeCluster, run: Run) -> None:
    prepare(shop, "network_mode: host", machines=2)
    with Path("compose.yaml").open("a") as file:
        file.write("  db: {image: app, ports: ['127.0.0.1:81:80', '192.0.2.2:82:80']}\n")
        file.write("  other: {image: app}\n")
    cells = [{"cell": Cell(cell_id=f"cell-{n}", features=CELL_FEATURES)} for n in (1, 2)]
    shop.streams["CellService/List"] = [ListCellsReply(cells=cells)]
    assert run("compose", "up", "-d").status == 0
    stored = (each.definition for each in shop.asked("LrpService/Desire"))
    placed = {each.process_guid: each.placement.cell_id for each in stored}
    assert placed == {"web": "cell-2", "db": "cell-2", "other": ""}
