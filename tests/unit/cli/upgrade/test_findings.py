"""The checks of members, settings and plugins before an upgrade."""

from diegod.cli.upgrade import findings
from diegod.cli.upgrade.findings import NEXT, NOTE, OK, REFUSES, Known, Own, UpgradeFinding
from diegod.models.definitions.features import CELL_FEATURES, GIT_VERSION_TAG, PLACEMENT_PARAMETERS
from diegod.models.errors import Problem
from diegod.plugins.registry import PluginEntry, PluginSource, PluginState
from diegod.v1.cluster_pb2 import BbsMember, GetBbsStatusReply, GetVersionReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Cell, DesiredLrp, Lock

OWN = Own("0.7.0", cluster_format=8)


def member(name: str, version: str = "0.6.0.dev0") -> Known:
    said = GetVersionReply(version=version, store_format=2) if version else None
    return Known(BbsMember(member_id=name), said)


def states(found: list[UpgradeFinding]) -> dict[str, str]:
    return {each.check: each.state for each in found}


def test_an_unresponsive_member_blocks_the_upgrade_if_quorum_would_be_lost() -> None:
    three = [member("a"), member("b"), member("c", version="")]
    assert states([*findings.of_members(three)])["member c"] == REFUSES
    five = [*three, member("d"), member("e")]
    assert states([*findings.of_members(five)])["member c"] == NOTE


def test_a_single_member_cluster_gets_a_note_about_downtime() -> None:
    assert states([*findings.of_members([member("a")])]) == {"members": NOTE, "member a": OK}


def test_only_this_format_and_the_previous_one_can_be_upgraded() -> None:
    for cluster_format, state in ((1, NOTE), (6, REFUSES), (7, NOTE), (8, OK), (9, REFUSES)):
        status = GetBbsStatusReply(cluster_format=cluster_format)
        assert states([*findings.of_cluster(status, OWN)]) == {"format": state}


def test_a_member_needs_the_space_to_save_its_store() -> None:
    status = GetBbsStatusReply(cluster_format=7, store_bytes=900, free_disk_bytes=800)
    assert states([*findings.of_cluster(status, OWN)]) == {"format": NOTE, "disk": REFUSES}
    status.free_disk_bytes = 900
    assert states([*findings.of_cluster(status, OWN)]) == {"format": NOTE}


def test_the_upgrade_order_is_followers_then_leader_then_cells() -> None:
    members = [member("a"), member("b"), member("c", version="0.7.0")]
    found = [*findings.order(members, "a", ["a", "b", "c", "x"], OWN)]
    assert [each.finding.partition(":")[0] for each in found] == ["b", "a", "c", "x"]
    assert {each.state for each in found} == {NEXT}
    assert [*findings.order([member("c", version="0.7.0")], "c", ["x"], OWN)] == []


def test_an_incompatible_plugin_blocks_the_upgrade_only_if_it_is_used() -> None:
    refused = PluginEntry(
        "backend", "jail", PluginSource("diegod-jail", "1", ""), PluginState.REFUSED, "made for 0"
    )
    for used, state in ((["jail"], REFUSES), (["runc"], NOTE)):
        [found] = findings.of_plugins([refused], used)
        assert (found.state, found.cure) == (
            state,
            "install a release of diegod-jail that supports this version",
        )


def test_removed_settings_block_the_upgrade_and_invalid_definitions_get_a_note() -> None:
    [gone] = findings.of_settings(["d.toml:3 [cell] speed: unknown"], "d.toml")
    assert (gone.state, gone.finding) == (REFUSES, "d.toml:3 [cell] speed: unknown")
    [wrong] = findings.of_definitions([("lrp web", [Problem("ports", "too many")])])
    assert (wrong.state, wrong.finding) == (NOTE, "this version would reject it: ports: too many")


def test_a_member_that_is_older_than_the_previous_release_blocks_the_upgrade() -> None:
    members = [member("a", "0.5.9"), member("b", "0.10.0"), member("c", "1.0")]
    found = [*findings.of_members(members)]
    assert states(found) == {"member a": REFUSES, "member b": OK, "member c": OK}
    assert "0.6" in found[0].cure


def test_an_old_node_blocks_the_upgrade_only_while_it_runs() -> None:
    cells = [
        Cell(cell_id="new", state=Cell.PRESENT, features=CELL_FEATURES),
        Cell(cell_id="old", state=Cell.PRESENT, features=["mounts"]),
        Cell(cell_id="dead", state=Cell.MISSING),
    ]
    routers = [
        {"node_id": "new", "version": "0.6.0.dev0", "is_reporting": True},
        {"node_id": "old", "version": "0.5.0.dev0", "is_reporting": True},
        {"node_id": "dead", "version": "0.5.0.dev0"},
        {"node_id": "silent"},
    ]
    ingress = GetIngressReply(routers=routers, earlier_router_ids=["first"])
    found = [*findings.of_old_nodes(cells, ingress, Lock(owner="brain/old"))]
    assert states(found) == {
        **dict.fromkeys(("cell old", "router old", "router first", "brain old"), REFUSES),
        **dict.fromkeys(("cell dead", "router dead"), NOTE),
    }
    assert {each.cure for each in found} == {"install diegod 0.6 on it first"}
    current = Lock(owner="brain/new", brain={"features": [PLACEMENT_PARAMETERS]})
    for lock in (current, Lock(), Lock(owner="bbs/m1")):
        assert not [*findings.of_old_nodes([], GetIngressReply(), lock)]


def test_an_old_git_runner_blocks_the_upgrade_unless_it_is_stopped() -> None:
    def runner(domain: str, version: str, **fields) -> DesiredLrp:
        definition = {"metric_tags": {GIT_VERSION_TAG: version}}
        return DesiredLrp(domain=domain, definition=definition, **fields)

    lrps = [runner("a", "0.5.0"), runner("b", "0.6.0.dev0"), runner("c", "0.5.0", stopped=True)]
    found = [*findings.of_git_runners([*lrps, DesiredLrp(domain="d")])]
    assert states(found) == {"Git runner of domain a": REFUSES, "Git runner of domain c": NOTE}
    assert found[0].cure.endswith("client of 0.6 first: diegod app connect APP -d a")
