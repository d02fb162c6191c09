"""A machine's membership in the WireGuard mesh, against a fake BBS and a fake interface."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import asynccontextmanager

import pytest

from diegod.internal.v1.ring_pb2 import MeshNode, ReadMeshReply
from diegod.models.errors import DomainError, Reason
from diegod.wireguard import mesh as module
from diegod.wireguard.addresses import Peer, address_of
from diegod.wireguard.link import WireguardError
from diegod.wireguard.mesh import Mesh, MeshPlace
from diegod.wireguard.plain_hosts import PlainHosts

OTHER = MeshNode(public_key="theirs", host="m2", port=51820)


class Bbs:
    def __init__(self) -> None:
        self.nodes = [OTHER]
        self.cells: dict[str, bool] = {}
        self.is_away = False
        self.reads = 0

    async def read_mesh(self, *, lists_cells: bool) -> ReadMeshReply:
        self.reads += 1
        if self.is_away:
            raise DomainError(Reason.UNAVAILABLE, "away")
        cells = self.cells if self.nodes or lists_cells else {}
        return ReadMeshReply(nodes=self.nodes, cell_hosts=cells)

    async def keep_mesh_node(self, node: MeshNode) -> None:
        self.nodes.append(node)


class Link:
    def __init__(self) -> None:
        self.peers: Sequence[Peer] | None = None
        self.lacks = ""
        self.answering = {"theirs"}

    def public_key(self) -> str:
        return "ours"

    def is_up(self) -> bool:
        return self.peers is not None

    def greet(self, peers: Sequence[Peer]) -> set[str]:
        return {peer.public_key for peer in peers} & self.answering

    def sync(self, peers: Sequence[Peer]) -> None:
        if self.lacks:
            raise WireguardError(self.lacks)
        self.peers = peers


async def _until(so: Callable[[], bool]) -> None:
    async with asyncio.timeout(5):
        while not so():
            await asyncio.sleep(0.005)


@pytest.fixture(autouse=True)
def _fast_polls(monkeypatch):
    monkeypatch.setattr(module, "_LOOK_EVERY_S", 0.003)


async def test_machines_discover_peers_and_report_missing_prerequisites(tmp_path) -> None:
    bbs, link, told = Bbs(), Link(), list[str]()
    place = MeshPlace("m1", 51820, "wireguard")
    mesh = Mesh(bbs, link, place, lambda host: "" if host == "m3" else "10.0.0.2", _new(tmp_path))
    settling = asyncio.create_task(mesh.settle())
    mesh.on_change.append(lambda: told.append(mesh.problem))
    link.lacks = "wg is not in PATH"
    keeping = asyncio.create_task(mesh.keep())
    try:
        await _until(lambda: mesh.problem.endswith("wg is not in PATH"))
        assert not settling.done()
        assert mesh.way("m2", "10.0.0.2") == ""
        link.lacks = ""
        await _until(settling.done)
        await _until(lambda: not mesh.problem)
        assert mesh.way("m2", "10.0.0.2") == address_of("theirs")
        assert MeshNode(public_key="ours", host="m1", port=51820) in bbs.nodes
        bbs.nodes.append(MeshNode(public_key="lost", host="m3", port=1))  # no such name
        bbs.nodes.append(MeshNode(public_key="new", host="m4", port=1))
        await _until(lambda: len(link.peers or ()) == 2)
        await asyncio.sleep(0.05)
        assert mesh.way("m4", "10.0.0.4") == ""  # m4 does not have this machine as a peer yet
        link.answering.add("new")
        await _until(lambda: mesh.way("m4", "10.0.0.4") == address_of("new"))
        bbs.is_away = True
        await asyncio.sleep(0.05)
        assert mesh.way("m4", "10.0.0.4") == address_of("new")
        assert link.peers is not None
        assert {peer.public_key for peer in link.peers} == {"new", "theirs"}
    finally:
        keeping.cancel()
    assert told


def _new(directory):
    plain = PlainHosts(directory)
    plain.retain(())
    return plain


@asynccontextmanager
async def _running(bbs, link, host, plain, mode="auto"):
    mesh = Mesh(bbs, link, MeshPlace(host, 51820, mode), lambda host: host, plain)
    await _polled(bbs, keeping := asyncio.create_task(mesh.keep()))
    try:
        yield mesh
    finally:
        keeping.cancel()


async def _polled(bbs, keeping=None, polls=3):
    wanted = bbs.reads + polls
    await _until(lambda: bbs.reads >= wanted or (keeping is not None and keeping.done()))


def _cluster(*hosts):
    """Return a BBS with a cell on each host. Only the first has a key."""
    bbs, link = Bbs(), Link()
    bbs.nodes = [MeshNode(public_key="theirs", host=hosts[0], port=51820)]
    bbs.cells, link.answering = dict.fromkeys(hosts, True), set()
    return bbs, link


def _alarms(mesh):
    return [(each.kind, each.is_warning) for each in mesh.alarms()]


@pytest.mark.parametrize(("host", "keys"), [("10.0.0.1", 0), ("11.0.0.1", 1)])
async def test_a_machine_without_a_public_peer_needs_no_interface(tmp_path, host, keys):
    bbs, link = Bbs(), Link()
    bbs.nodes, bbs.cells, link.lacks = [], {host: True}, "wg is not in PATH"
    async with _running(bbs, link, host, _new(tmp_path)) as mesh:
        assert (len(bbs.nodes), mesh.problem, _alarms(mesh)) == (keys, "", [])
        assert mesh.way(host, host) == host


@pytest.mark.parametrize(
    ("own", "peer"),
    [("11.0.0.1", "11.0.0.2"), ("10.0.0.1", "11.0.0.2"), ("11.0.0.1", "10.0.0.2"),
     ("2a00::1", "2a00::2")],
)  # fmt: skip
async def test_a_new_machine_sends_nothing_without_a_handshake(tmp_path, own, peer):
    bbs, link = _cluster(peer)
    async with _running(bbs, link, own, _new(tmp_path)) as mesh:
        await _until(lambda: _alarms(mesh) == [("wireguard_blocked", False)])
        assert mesh.way(peer, peer) == ""
        assert "UDP port 51820" in (await mesh.check(0.05)).fix
        link.answering.add("theirs")
        await _until(lambda: mesh.way(peer, peer) == address_of("theirs"))
        assert (_alarms(mesh), await mesh.check(5)) == ([], None)


async def test_a_missing_cell_does_not_fail_the_check(tmp_path):
    bbs, link = _cluster("11.0.0.2")
    bbs.cells["11.0.0.2"] = False
    async with _running(bbs, link, "11.0.0.1", _new(tmp_path)) as mesh:
        assert await mesh.check(5) is None


async def test_an_upgraded_machine_sends_plain_text_only_to_its_earlier_peers(tmp_path):
    old, keyless, new = "11.0.0.2", "11.0.0.3", "11.0.0.4"
    bbs, link = _cluster(old, keyless)
    cells, bbs.cells, link.lacks = bbs.cells, {}, "wg is not in PATH"
    async with _running(bbs, link, "11.0.0.1", PlainHosts(tmp_path)) as mesh:
        assert (len(bbs.nodes), mesh.way(old, old)) == (1, old)  # before cluster format 8
        bbs.cells = cells
        await _polled(bbs)
        [alarm] = mesh.alarms()
        assert (alarm.kind, alarm.is_warning, mesh.problem) == ("unencrypted", True, "")
        assert link.lacks in alarm.what
        bbs.cells[new] = True
        await _until(lambda: link.lacks in mesh.problem)
        assert [mesh.way(each, each) for each in (old, keyless, new)] == [old, keyless, ""]
        link.lacks, link.answering = "", {"theirs"}
        await _until(lambda: mesh.way(old, old) == address_of("theirs"))
        await _polled(bbs)
    async with _running(bbs, _cluster(old)[1], "11.0.0.1", PlainHosts(tmp_path)) as rebooted:
        assert [rebooted.way(each, each) for each in (old, keyless, new)] == ["", keyless, ""]


async def test_the_mode_offered_reports_a_missing_handshake_as_a_warning(tmp_path):
    bbs, link = _cluster("10.0.0.2")
    async with _running(bbs, link, "10.0.0.1", _new(tmp_path), "offered") as mesh:
        assert mesh.way("10.0.0.2", "10.0.0.2") == "10.0.0.2"
        assert _alarms(mesh) == [("no_handshake", True)]
