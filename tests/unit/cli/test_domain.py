"""`diegod domain …`: freshness, and the instances that are retained while a domain is stale."""

import pytest

from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.domain_pb2 import (
    DomainStatus,
    ListDomainsReply,
    RemoveDomainReply,
    UpsertDomainReply,
)
from diegod.v1.record_pb2 import Domain
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import a_domain, ago, an_instance
from tests.unit.client.fake_cluster import FakeCluster


@pytest.fixture
def domains(cluster: FakeCluster) -> FakeCluster:
    stale = DomainStatus(domain=Domain(domain="old", ttl_s=60, fresh_until=ago(120)))
    stale.would_be_removed.append(an_instance(0))
    cluster.calls = {
        "DomainService/List": ListDomainsReply(domains=[a_domain(), stale]),
        "DomainService/Upsert": UpsertDomainReply(domain=a_domain().domain),
        "DomainService/Remove": RemoveDomainReply(revision=9),
    }
    return cluster


def test_ls_shows_how_long_each_domain_is_fresh_or_stale(domains: FakeCluster, run: Run) -> None:
    _, fresh, stale = run("domain", "ls").text.splitlines()
    assert "fresh for 90 s more" in fresh
    assert "stale for 2m" in stale
    assert stale.split()[-2] == "1"


def test_show_lists_what_would_be_removed(domains: FakeCluster, run: Run) -> None:
    text = run("domain", "show", "old").text
    assert "not desired, but kept until the domain is fresh:" in text
    assert "web/0" in text
    assert "kept until" not in run("domain", "show", "shop").text
    assert run("domain", "show", "nothing").status == 3


@pytest.mark.parametrize(
    ("ttl", "said"),
    [("60", "domain shop is fresh for 60 s\n"), ("0", "domain shop is fresh indefinitely\n")],
)
def test_set_sends_the_ttl(ttl: str, said: str, domains: FakeCluster, run: Run) -> None:
    result = run("domain", "set", "shop", "--ttl", f"{ttl}s")
    assert (result.status, result.err) == (0, said)
    (request,) = domains.asked("DomainService/Upsert")
    assert (request.domain, request.ttl_s, bool(request.request_id)) == ("shop", int(ttl), True)


def test_set_requires_a_ttl(domains: FakeCluster, run: Run) -> None:
    assert run("domain", "set", "shop").status == 2


def test_rm_prompts_for_confirmation_only_on_a_terminal(
    domains: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert run("domain", "rm", "shop").err == "domain shop removed\n"
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("typer.confirm", lambda question, err: False)
    assert run("domain", "rm", "shop").status == 1
    assert len(domains.asked("DomainService/Remove")) == 1


def test_quota_changes_only_the_specified_limits(domains: FakeCluster, run: Run) -> None:
    status = a_domain()
    status.domain.quota.CopyFrom(DomainQuota(memory_mb=512, instances=3))
    domains.calls["DomainService/List"] = ListDomainsReply(domains=[status])
    result = run("domain", "quota", "shop", "--memory", "8g", "--tasks", "0")
    assert result.status == 0, result.err
    (request,) = domains.asked("DomainService/Upsert")
    assert request.quota == DomainQuota(memory_mb=8192, instances=3, tasks_pending=0)
    assert request.keep_freshness
    assert run("domain", "quota", "shop", "--default").status == 0
    assert domains.asked("DomainService/Upsert")[-1].quota == DomainQuota()
    assert run("domain", "quota", "shop", "--memory", "much").status == 2
