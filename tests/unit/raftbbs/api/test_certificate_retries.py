"""A push repeats its app's failed ACME orders, within the CA's limit on failures."""

from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.internal.v1.ring_pb2 import (
    KeepCertificateRequest,
    ReadCertificatesRequest,
    SharedCertificate,
)
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.cluster.certificate_retries import CertificateRetries
from diegod.raftbbs.api.internal.certificates import CertificateService
from diegod.router.https.needs import HostNames
from diegod.router.https.plan import QUICK_FAILURES, earliest_retry_s
from diegod.router.https.states import certificate_states
from diegod.security.acme_account import new_account_key
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.world import SystemClock
from tests.unit.raftbbs.api.teams import BLOG, ROUTER, SHOP, service, two_teams
from tests.unit.router.test_acme import FakeAuthority, eventually, running

NAMES = ("shop.test", "store.shop.apps.test", "blog.test")


@asynccontextmanager
async def failed_orders(directory):
    """Run a router whose first orders have failed, with a real BBS."""
    async with two_teams(directory) as teams:
        await teams.lrp(SHOP, service("store", "shop", "shop.test"))
        await teams.lrp(BLOG, service("diary", "blog", "blog.test"))
        secrets, ca = CertificateService(teams.bbs.handle), FakeAuthority("no such name")

        async def read():
            return (await secrets.read(ReadCertificatesRequest(), ROUTER)).certificates

        async def keep(certificate):
            request = KeepCertificateRequest(certificate=certificate)
            return (await secrets.keep(request, ROUTER)).is_kept

        async def get_ingress(request, caller):
            states = certificate_states({}, router.acme.plan(router.names), ())
            return GetIngressReply(routers=[{"domain": "apps.test"}], certificates=states)

        async def retry(caller=SHOP, **fields):
            method = "IngressService/RetryCertificates"
            reply = await teams.call(caller, method, process_guid="store", **fields)
            await router.settle()
            return dict(reply.wait_s)

        retries = CertificateRetries(teams.bbs.handle, get_ingress, SystemClock().wall)
        teams.handlers = {**teams.handlers, **teams.permissions.guarded(retries.handlers())}
        await keep(SharedCertificate(name="account", values={"key": new_account_key()}))
        store = SimpleNamespace(read_certificates=read, keep_certificate=keep)
        async with running(store, ca, names=HostNames(frozenset(NAMES))) as router:
            await eventually(lambda: len(router.problems()) == len(NAMES))
            yield router, ca, retry


async def test_only_the_orders_of_the_lrp_are_repeated_and_only_for_its_operators(tmp_path):
    async with failed_orders(tmp_path / "m1") as (router, ca, retry):
        ca.error = ""
        with pytest.raises(DomainError) as denied:
            await retry(BLOG)
        assert denied.value.reason is Reason.PERMISSION_DENIED
        assert await retry(failed_before={"seconds": int(SystemClock().wall()) - 600}) == {}
        assert await retry() == {"shop.test": 0, "store.shop.apps.test": 0}
        await eventually(lambda: len(router.issued()) == 2)
        assert await retry() == {}
        assert ca.ordered.count("blog.test") == 1


async def test_the_fourth_attempt_waits_and_a_running_order_is_not_repeated(tmp_path):
    async with failed_orders(tmp_path / "m1") as (router, ca, retry):
        for attempts in (2, 3):
            ca.may_finish = lambda name: False
            assert (await retry())["shop.test"] == 0
            await eventually(lambda n=attempts: ca.ordered.count("shop.test") == n)
            assert await retry() == {}
            ca.may_finish = lambda name: True
            await eventually(lambda: len(router.problems()) == len(NAMES))
        assert 1100 < (await retry())["shop.test"] <= 1200
        assert (ca.ordered.count("shop.test"), len(router.problems())) == (3, len(NAMES))


@given(st.lists(st.integers(0, 2000) | st.just(0), min_size=6, max_size=20))
def test_no_hour_has_more_than_five_failures_and_no_wait_exceeds_20_minutes(pauses_s):
    failures = [1_000_000]
    for pause_s in pauses_s:
        allowed_s = earliest_retry_s(failures[-QUICK_FAILURES:])
        assert allowed_s <= failures[-1] + 1200
        failures.append(max(allowed_s, failures[-1] + pause_s))
    assert all(sixth - first >= 3600 for first, sixth in zip(failures, failures[5:], strict=False))
