"""`diegod stats --since`: its names, its output and its errors."""

import json

import pytest

from diegod.v1.lrp_pb2 import ListLrpsReply
from diegod.v1.record_pb2 import DesiredLrp
from tests.unit.dashboard.site import a_cluster


@pytest.fixture(autouse=True)
def _deployed(cluster):
    site = a_cluster()
    cluster.calls, cluster.streams = site.calls, site.streams
    lrps = [DesiredLrp(process_guid=x, domain="default", app="web") for x in ("web", "web-worker")]
    lrps.append(DesiredLrp(process_guid="blog-db", domain="blog"))
    cluster.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=lrps)]


@pytest.mark.parametrize(
    ("ref", "kind", "guids"),
    [
        ("web", "app", ["web", "web-worker"]),
        ("lrp:web", "lrp", ["web"]),
        ("blog", "project", ["blog-db"]),
        ("cell-1", "machine", []),
    ],
)
def test_a_name_selects_its_lrps(cluster, run, ref, kind, guids):
    form = json.loads(run("stats", ref, "--since", "24h", "-o", "json").text)
    assert (form["kind"], list(cluster.asked("HistoryService/Read")[0].process_guids)) == (
        kind,
        guids,
    )
    assert [each["requests_per_second"] for each in form["points"]] == [1, 2, None, 4, 5]


def test_the_table_shows_gaps_and_causes_as_text(cluster, run):
    cluster.calls["HistoryService/Read"].events[1].text = "killed\x1b[2J"
    result = run("stats", "web", "--since", "1h")
    assert "▃▄·▇█" in result.text
    assert all(each in result.text for each in ("release 2", "web/0", "killed"))
    assert "\x1b" not in result.text
    assert "router r1 has no samples for 10s" in result.err


@pytest.mark.parametrize(
    "words", [("--until", "1h"), ("--since", "soon"), ("web/0", "--since", "1h")]
)
def test_wrong_usage_is_rejected(run, words):
    assert run("stats", *words).status == 2
