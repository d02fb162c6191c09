"""Commands find a name in the caller's domain first, and change nothing in another one."""

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.v1.lrp_pb2 import GetLrpReply, ListLrpsReply, RemoveLrpReply
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.task_pb2 import ListTasksReply
from tests.unit.client.fake_cluster import FakeCluster

NOT_FOUND = DomainError(Reason.RESOURCE_NOT_FOUND, "there is none")
ROWS = [
    DesiredLrp(process_guid="cache", domain="blog"),
    DesiredLrp(process_guid="cache-1", name="cache", domain="shop"),
    DesiredLrp(process_guid="web", domain="blog"),
]


def _get(request):
    for row in ROWS:
        names = {row.process_guid, name_of(row)} if request.in_domain else {row.process_guid}
        if request.process_guid in names and request.in_domain in ("", row.domain):
            return GetLrpReply(desired_lrp=row)
    return NOT_FOUND


@pytest.fixture(autouse=True)
def two_domains(cluster: FakeCluster) -> None:
    cluster.calls = {
        "LrpService/Get": _get,
        "TaskService/Get": NOT_FOUND,
        "LrpService/Remove": RemoveLrpReply(),
    }
    cluster.streams = {
        "LrpService/List": [ListLrpsReply(desired_lrps=ROWS)],
        "TaskService/List": [ListTasksReply()],
    }


@pytest.mark.parametrize(
    ("words", "guid"),
    [
        ("cache", "cache"),
        ("cache-1", "cache-1"),
        ("-d shop cache", "cache-1"),
        ("-d shop ca", "cache-1"),
        ("-d blog ca", "cache"),
        ("-d shop web", "web"),
    ],
)
def test_a_name_takes_precedence_over_a_guid(run, words, guid):
    assert run("lrp", "show", "-o", "name", *words.split()).text == f"{guid}\n"


def test_the_domain_of_the_environment_applies_too(run, cluster, monkeypatch):
    monkeypatch.setenv("DIEGOD_DOMAIN", "shop")
    assert run("lrp", "rm", "--detach", "cache").status == 0
    assert run("lrp", "rm", "--detach", "web").status == 0  # a guid of blog, as in a script for 0.2
    assert [each.process_guid for each in cluster.asked("LrpService/Remove")] == ["cache-1", "web"]


@pytest.mark.parametrize(
    "words",
    [
        *(f"lrp {verb} -d shop web" for verb in ("rm", "stop", "restart", "rollback", "update")),
        "lrp scale -d shop web 0",
        "lrp retire -d shop web/0",
        "exec -d shop web true",
        "cp -d shop web:/a .",
    ],
)
def test_a_change_never_reaches_another_domain(run, cluster, words):
    result = run(*words.split())
    assert result.status in (3, 125)
    assert "add -d blog" in result.err
    assert {name.rpartition("/")[2] for name, _ in cluster.requests} == {"Get"}


def test_a_list_shows_the_domain_and_the_guid_where_a_name_repeats(run):
    rows = [line.split() for line in run("lrp", "ls").text.splitlines()]
    assert [(row[0], *row[-2:]) for row in rows] == [
        ("LRP", "DOMAIN", "GUID"),
        ("cache", "blog", "-"),
        ("cache", "shop", "cache-1"),
        ("web", "blog", "-"),
    ]
