"""Which virtual address an LRP gets, and how long it keeps it."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.internal.v1.command_pb2 import AddressLrp
from diegod.models.network.services import block_addresses
from diegod.raftbbs.store.verification import verify
from diegod.v1.definition_pb2 import PortMapping
from tests.unit.raftbbs.core.lrp_scenario import Web
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

PORTS = [PortMapping(name="http", container_port=8080)]
FIRST = next(block_addresses("web"))


@pytest.fixture
def board(tmp_path: Path) -> Iterator[ReplicaBoard]:
    board = ReplicaBoard.open(tmp_path).with_brain().with_cell("c1").with_cell("c2")
    yield board
    assert verify(board.environment)


def test_an_lrp_keeps_its_address_until_it_is_removed(board: ReplicaBoard) -> None:
    web = Web(board)
    assert not web.desire(b"v1", ports=PORTS, virtual_address="10.0.0.1")
    assert web.row().virtual_address == FIRST
    assert not web.desire(b"v2")  # without ports for a while
    assert not web.scale(5)
    assert not web.desire(b"v3", ports=PORTS)
    assert web.row().virtual_address == FIRST
    assert board.state().is_address_taken(FIRST)
    row = web.running("c1")
    assert not web.remove()
    assert not web.desire(b"v3", ports=PORTS)  # replaces the LRP that is being removed
    assert web.row().virtual_address == FIRST
    assert not web.remove()
    assert not web.repair("retire_instance", row)
    assert not web.cell("remove_instance", row)
    assert not web.brain("forget_lrp")
    assert not board.state().is_address_taken(FIRST)


def test_an_lrp_without_ports_has_an_address(board: ReplicaBoard) -> None:
    web = Web(board)
    assert not web.desire(b"v1")
    assert web.row().virtual_address == FIRST


def test_an_address_in_use_is_skipped(board: ReplicaBoard, monkeypatch: pytest.MonkeyPatch) -> None:
    def everybodys(guid: str) -> Iterator[str]:
        return iter(["240.0.0.0", "240.0.8.0"])

    monkeypatch.setattr("diegod.raftbbs.core.lrps.virtual_addresses.block_addresses", everybodys)
    found = []
    for guid in ("a", "b", "c"):
        assert not Web(board).desire(b"v1", ports=PORTS, process_guid=guid)
        row = board.state().desired_lrp(guid)
        assert row is not None
        found.append(row.virtual_address)
    assert found == ["240.0.0.0", "240.0.8.0", ""]


@pytest.fixture
def without_address(board: ReplicaBoard, monkeypatch: pytest.MonkeyPatch) -> Web:
    """Return an LRP that was created while all addresses were in use."""
    web = Web(board)
    with monkeypatch.context() as patch:
        patch.setattr("diegod.raftbbs.core.lrps.virtual_addresses.BLOCKS", 0)
        assert not web.desire(b"v1", ports=PORTS)
    assert not web.row().virtual_address
    return web


def test_an_lrp_without_an_address_gets_one_on_the_next_apply(without_address: Web) -> None:
    web = without_address
    assert not web.desire(b"v1", ports=PORTS)
    assert (web.row().virtual_address, web.row().version) == (FIRST, 1)
    revision = web.row().provenance.revision
    assert not web.desire(b"v1", ports=PORTS)
    assert web.row().provenance.revision == revision


def test_an_instance_stopped_by_a_second_evacuation_is_not_routable(board: ReplicaBoard) -> None:
    web = Web(board)
    assert not web.desire(b"v1", ports=PORTS)
    first = web.running("c1")
    assert not web.repair("evacuate_instance", first)
    second = web.running("c2")
    assert not web.repair("evacuate_instance", second)
    first = web.again(first)
    assert (first.stopping, first.routable) == (True, False)


def test_the_bbs_assigns_an_address_to_an_lrp_without_one(
    board: ReplicaBoard, without_address: Web
) -> None:
    web, ports = without_address, PORTS
    revision = web.row().definition_revision

    def address(revision: int) -> bool:
        command = AddressLrp(process_guid="web", definition_revision=revision, ports=ports)
        return not board.say("bbs/m1", address_lrp=command).unchanged

    assert not address(revision + 1)
    assert address(revision)
    assert (web.row().virtual_address, list(web.row().ports)) == (FIRST, ports)
    assert not address(revision)
