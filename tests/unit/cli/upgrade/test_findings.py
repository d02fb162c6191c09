"""What is said before an upgrade, from what members, settings and plugins tell."""

from diegod.cli.upgrade import findings
from diegod.cli.upgrade.findings import NEXT, NOTE, OK, REFUSES, Known, Own, UpgradeFinding
from diegod.models.errors import Problem
from diegod.plugins.registry import PluginEntry, PluginSource, PluginState
from diegod.v1.cluster_pb2 import BbsMember, GetBbsStatusReply, GetVersionReply

OWN = Own("0.3.0", store_formats=range(2, 4), cluster_format=4)


def member(name: str, version: str = "0.2.0", store_format: int = 2) -> Known:
    said = GetVersionReply(version=version, store_format=store_format) if version else None
    return Known(BbsMember(member_id=name), said)


def states(found: list[UpgradeFinding]) -> dict[str, str]:
    return {each.check: each.state for each in found}


def test_a_store_that_this_version_does_not_read_refuses_it() -> None:
    found = [*findings.of_members([member("a"), member("b"), member("c", store_format=1)], OWN)]
    assert states(found) == {"member a": OK, "member b": OK, "member c": REFUSES}


def test_who_is_silent_counts_where_too_few_would_be_left() -> None:
    three = [member("a"), member("b"), member("c", version="")]
    assert states([*findings.of_members(three, OWN)])["member c"] == REFUSES
    five = [*three, member("d"), member("e")]
    assert states([*findings.of_members(five, OWN)])["member c"] == NOTE


def test_a_cluster_of_one_hears_that_it_stands_still_for_a_moment() -> None:
    assert states([*findings.of_members([member("a")], OWN)]) == {"members": NOTE, "member a": OK}


def test_there_is_no_way_back_from_a_later_format() -> None:
    for cluster_format, state in ((3, NOTE), (4, OK), (5, REFUSES)):
        status = GetBbsStatusReply(cluster_format=cluster_format)
        assert states([*findings.of_cluster(status, OWN)]) == {"format": state}


def test_the_leader_is_the_last_member_and_cells_come_after() -> None:
    members = [member("a"), member("b"), member("c", version="0.3.0")]
    found = [*findings.order(members, "a", ["a", "b", "c", "x"], OWN)]
    assert [each.finding.partition(":")[0] for each in found] == ["b", "a", "c", "x"]
    assert {each.state for each in found} == {NEXT}
    assert [*findings.order([member("c", version="0.3.0")], "c", ["x"], OWN)] == []


def test_a_plugin_hinders_where_it_is_used() -> None:
    refused = PluginEntry(
        "backend", "jail", PluginSource("diegod-jail", "1", ""), PluginState.REFUSED, "made for 0"
    )
    for used, state in ((["jail"], REFUSES), (["runc"], NOTE)):
        [found] = findings.of_plugins([refused], used)
        assert (found.state, found.cure) == (
            state,
            "install a release of diegod-jail that supports this version",
        )


def test_settings_that_are_gone_and_definitions_that_would_be_refused() -> None:
    [gone] = findings.of_settings(["d.toml:3 [cell] speed: unknown"], "d.toml")
    assert (gone.state, gone.finding) == (REFUSES, "d.toml:3 [cell] speed: unknown")
    [wrong] = findings.of_definitions([("lrp web", [Problem("ports", "too many")])])
    assert (wrong.state, wrong.finding) == (NOTE, "this version would reject it: ports: too many")
