"""Which ACME certificates are needed, and when they are ordered."""

import time
from math import inf

import pytest

from diegod.internal.v1.ring_pb2 import Service, SharedCertificate, WatchServicesReply
from diegod.models.network.certificate_states import is_public
from diegod.models.network.service_directory import ServiceDirectory
from diegod.models.validation.secret_rules import secret_name
from diegod.raftbbs.api.service_feed.rows import add_proxy_rows
from diegod.router.https.needs import HostNames, for_acme, host_names
from diegod.router.https.plan import WEEK_S, AcmePolicy, plan_orders, retry_delay_s
from diegod.router.https.stored import order_for, stored_order
from diegod.security.https_certificates import facts_of
from diegod.v1.definition_pb2 import HttpRoute, PortMapping, Routes
from diegod.v1.ingress_pb2 import IngressRouter
from diegod.v1.record_pb2 import Change
from tests.unit.router.self_signed import self_signed

CA = "https://ca.example.com/dir"
LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory"
DAY_S = 86_400


def stored(secret, **values):
    encoded = {key: str(value).encode() for key, value in values.items()}
    return {secret: stored_order(SharedCertificate(name=secret, version=1, values=encoded))}


def plan(policy, routed=(), automatic=(), known=None):
    names = HostNames(frozenset(routed), frozenset(automatic))
    planned = plan_orders(names, known or {}, policy, time.time())
    return {each.stored.hostname: each for each in planned}


def test_passthrough_routes_and_generated_guids_need_no_certificate():
    ports = [PortMapping(container_port=80)]
    tls = HttpRoute(hostname="tls.example.com", port=80, protocol=HttpRoute.TLS)
    web = Routes(http=[HttpRoute(hostname="web.example.com", port=80)])
    services = [
        Service(process_guid="tls", domain="shop", ports=ports, routes=Routes(http=[tls])),
        Service(process_guid="web", domain="shop", ports=ports, routes=web),
        Service(process_guid="db-3f9a", name="db", domain="shop", ports=ports),
        Service(process_guid="worker", domain="shop"),
    ]
    names = host_names(services, "apps.test", IngressRouter.ALL)
    assert names.routed == {"web.example.com"}
    assert names.automatic == {"web.apps.test", "web.shop.apps.test", "db.shop.apps.test"}
    assert not host_names(services, "apps.test", IngressRouter.ON_REQUEST).automatic


@pytest.mark.parametrize(("days", "is_needed"), [(2, False), (0.9, True), (-1, True)])
def test_acme_takes_over_from_a_file_shortly_before_it_expires(days, is_needed):
    file = facts_of(self_signed("*.example.com", days, age_days=300))
    names = HostNames(frozenset({"a.example.com", "*.example.com"}))
    assert for_acme(names, [file], time.time()) == (names if is_needed else HostNames())


def test_private_names_get_no_certificate():
    assert all(map(is_public, ["shop.example.com", "*.example.com"]))
    assert not any(map(is_public, ["web.localhost", "*.a.internal", "web", "*.com", "192.0.2.1"]))


def test_renewal_is_due_after_two_thirds_of_the_lifetime():
    pem = self_signed("a.test", days=90, age_days=0)
    known = stored("a.test", pem=pem, server=CA, issued_by=CA)
    due_s = plan(AcmePolicy(CA), ["a.test"], known=known)["a.test"].due_s
    assert due_s == facts_of(pem).not_before_s + 60 * DAY_S


@pytest.mark.parametrize(
    ("organization", "server", "is_due"),
    [
        ("Let's Encrypt", LETS_ENCRYPT, False),
        ("(STAGING) Let's Encrypt", LETS_ENCRYPT, True),
        ("Let's Encrypt", CA, True),
    ],
)
def test_a_certificate_of_release_0_2_is_ordered_again_unless_its_ca_is_known(
    organization, server, is_due
):
    known = stored("a.test", pem=self_signed("a.test", organization=organization))
    assert (plan(AcmePolicy(server), ["a.test"], known=known)["a.test"].due_s == 0) == is_due


def test_retries_are_scaled_to_the_lifetime():
    def delay_s(**values):
        return retry_delay_s(stored("a.test", **values)["a.test"])

    assert [delay_s(failures=n) for n in (0, 1, 99)] == [900, 1800, DAY_S]
    assert delay_s(failures=99, pem=self_signed("a.test", 6, age_days=0)) == DAY_S / 4


def test_only_listed_wildcards_are_ordered_and_other_zones_use_http():
    routed = ["a.example.com", "*.example.com", "*.corp.example.com", "a.example.org"]
    planned = plan(AcmePolicy(CA, frozenset({"*.example.com", "*.unused.test"})), routed)
    assert {name: each.due_s for name, each in planned.items()} == {
        "*.example.com": 0,
        "a.example.org": 0,
        "*.corp.example.com": inf,
    }
    assert "[router.acme.dns]" in planned["*.corp.example.com"].obstacle


def test_routes_fall_back_to_http_if_their_wildcard_fails():
    policy = AcmePolicy(CA, frozenset({"*.example.com"}))
    failed = {"hostname": "*.example.com", "server": CA, "problem": "wrong token"}
    for pem, expected in (
        ("", ["*.example.com", "a.example.com"]),
        (self_signed("*.example.com", 20, age_days=70), ["*.example.com"]),
        (self_signed("*.example.com", 10, age_days=80), ["*.example.com", "a.example.com"]),
    ):
        known = stored("wildcard..example.com", pem=pem, **failed)
        assert list(plan(policy, ["a.example.com"], known=known)) == expected


def test_automatic_names_get_one_wildcard_for_each_level():
    policy = AcmePolicy(CA, frozenset({"*.apps.test"}), "apps.test")
    automatic = ["a.apps.test", "b.apps.test", "a.shop.apps.test", "b.shop.apps.test"]
    assert list(plan(policy, automatic=automatic)) == ["*.apps.test", "*.shop.apps.test"]


def test_the_weekly_limit_delays_only_new_automatic_names():
    since_s = int(time.time()) - DAY_S
    known = stored("old.apps.test", server=CA, automatic_since=since_s)
    names = (["a.test"], ["old.apps.test", "new.apps.test"], known)
    planned = plan(AcmePolicy(CA, automatic_per_week=1), *names)
    due = {name: each.due_s for name, each in planned.items()}
    assert due == {"a.test": 0, "old.apps.test": 0, "new.apps.test": since_s + WEEK_S}
    assert list(plan(AcmePolicy(CA, automatic_per_week=0), *names)) == ["a.test"]


@pytest.mark.parametrize(
    ("per_week", "issued", "is_due"), [(4, 1, True), (4, 2, False), (0, 2, True)]
)
def test_previews_count_and_leave_half_of_the_weekly_limit(per_week, issued, is_due):
    directory, feed = ServiceDirectory(), WatchServicesReply(rows_end=True)
    add_proxy_rows(
        feed, Change(verb=Change.CREATED, domain={"domain": "previews", "confined": True})
    )
    for domain in ("shop", "previews"):
        routes = {"http": [{"hostname": f"{domain}.test"}]}
        ports = [{"container_port": 80}]
        feed.services.add(
            process_guid=domain,
            domain=domain,
            virtual_address="10.0.0.1",
            ports=ports,
            routes=routes,
        )
    directory.take(feed)
    names = host_names(
        directory.services.values(), "apps.test", IngressRouter.ALL, directory.confined
    )
    known, now = {}, time.time()
    for number in range(issued):
        known |= stored(f"{number}.test", server=CA, automatic_since=int(now))
    planned = plan_orders(names, known, AcmePolicy(CA, automatic_per_week=per_week), now)
    assert all(each.is_automatic for each in planned if "previews" in each.stored.hostname)
    for each in planned:
        assert (each.due_s == 0) == (is_due or "previews" not in each.stored.hostname)


def test_every_host_name_has_its_own_valid_secret_name():
    long = ".".join(["a" * 60] * 3)
    hostnames = ["*.a.test", "_.a.test", "wildcard.a.test", f"{long}.com", f"{long}.org"]
    secrets = {order_for(each, CA, {}).secret for each in hostnames}
    assert len(secrets) == len(hostnames)
    assert not [problem for each in secrets for problem in secret_name("name", each)]


def test_malformed_values_count_as_unset():
    [order] = stored("a.test", pem="text", not_before="soon", failures="9" * 5000).values()
    assert (order.facts, order.not_before_s, order.failures) == (None, 0, 0)
