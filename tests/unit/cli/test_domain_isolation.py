"""`diegod domain isolate|allow|rules`, and isolation in spec files."""

from pathlib import Path

import pytest

from diegod.models.network.allow_rules import changed_access
from diegod.v1.domain_pb2 import (
    DomainStatus,
    ListDomainsReply,
    SetDomainAccessReply,
    SetDomainAccessRequest,
    UpsertDomainReply,
)
from diegod.v1.lrp_pb2 import ListLrpsReply
from diegod.v1.record_pb2 import AllowRule, DesiredLrp, Domain, Provenance
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster

SPEC = """\
kind: domain
domain: shop
isolated: true
allow_rules:
- {from_domain: wiki}
- {from_domain: blog, service: API, port: 80}
"""


@pytest.fixture
def shop(cluster: FakeCluster) -> Domain:
    row = Domain(domain="shop", provenance=Provenance(revision=3))

    def set_access(request: SetDomainAccessRequest) -> SetDomainAccessReply:
        row.CopyFrom(changed_access(row, request.change))
        return SetDomainAccessReply(domain=row)

    def listed(_: object) -> ListDomainsReply:
        blog = DomainStatus(domain=Domain(domain="blog"), lrps=1)
        own = DomainStatus(domain=row, lrps=1, isolated=row.isolated)
        return ListDomainsReply(domains=[blog, own])

    cluster.calls = {
        "DomainService/SetAccess": set_access,
        "DomainService/List": listed,
        "DomainService/Upsert": UpsertDomainReply(),
    }
    api = DesiredLrp(process_guid="api-1a2b", name="api", domain="shop")
    cluster.streams = {"LrpService/List": [ListLrpsReply(desired_lrps=[api])]}
    return row


def test_a_domain_can_be_isolated_opened_or_reset_to_the_default(shop: Domain, run: Run) -> None:
    assert run("domain", "isolate", "shop").err == "domain shop is isolated\n"
    assert run("domain", "ls").text.split()[-1] == "yes"
    assert run("domain", "isolate", "shop", "--off").err == "domain shop is open\n"
    assert shop.HasField("isolated")
    assert run("domain", "isolate", "shop", "--default").status == 0
    assert not shop.HasField("isolated")
    assert run("domain", "isolate", "shop", "--off", "--default").status == 2


def test_allow_adds_and_removes_a_rule(shop: Domain, run: Run) -> None:
    assert run("domain", "allow", "blog", "shop/api:80").err == "rule stored: blog -> shop/api:80\n"
    assert list(shop.allow_rules) == [AllowRule(from_domain="blog", service="api", port=80)]
    assert run("domain", "show", "shop").text.split()[-4:] == ["blog", "shop", "api", "80"]
    assert run("domain", "allow", "blog", "shop/api:80", "--rm").status == 0
    assert not shop.allow_rules


def test_a_misspelled_name_gets_a_warning(shop: Domain, run: Run) -> None:
    assert "domain shpo has no LRPs or tasks" in run("domain", "isolate", "shpo").err
    err = run("domain", "allow", "blgo", "shop/apj").err
    assert "domain blgo has no LRPs or tasks" in err
    assert "no LRP named apj" in err


@pytest.mark.parametrize("to", ["", "shop/", "/api", "shop:0", "shop:65536", "shop:x", "a/b/c"])
def test_allow_rejects_an_invalid_destination(
    shop: Domain, cluster: FakeCluster, run: Run, to: str
) -> None:
    assert (run("domain", "allow", "blog", to).status, cluster.requests) == (2, [])


def test_a_spec_replaces_the_rules_only_if_it_mentions_them(
    shop: Domain, home: Path, run: Run
) -> None:
    shop.allow_rules.add(from_domain="old")
    (home / "closed.yaml").write_text(SPEC)
    (home / "plain.yaml").write_text("kind: domain\ndomain: shop\n")
    assert "isolated" in run("plan", "closed.yaml").text
    assert run("apply", "closed.yaml").status == run("apply", "plain.yaml").status == 0
    assert (shop.isolated, [rule.from_domain for rule in shop.allow_rules]) == (
        True,
        ["blog", "wiki"],
    )
    for name in ("closed.yaml", "plain.yaml"):
        assert run("plan", name, "--exit-code").status == 0
    (home / "open.yaml").write_text("kind: domain\ndomain: shop\nisolated: false\n")
    assert "isolated" in run("plan", "open.yaml").text
    assert run("apply", "open.yaml").status == 0
    assert (shop.isolated, len(shop.allow_rules)) == (False, 0)


def test_confinement_changes_only_with_its_flag(shop: Domain, run: Run) -> None:
    assert "is confined" in run("domain", "isolate", "shop", "--confine").err
    assert "yes, confined" in run("domain", "ls").text
    assert "confined" in run("domain", "show", "shop").text
    run("domain", "isolate", "shop", "--off")
    assert (shop.isolated, shop.confined) == (False, True)
    run("domain", "isolate", "shop", "--no-confine")
    assert (shop.isolated, shop.confined) == (True, False)
