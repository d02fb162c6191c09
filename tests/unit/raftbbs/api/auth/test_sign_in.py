"""Sign-in links, mapping identities to users, and dashboard settings, on a real member.

tests/ingress/test_team_dashboard.py has the cases that need an OpenID Connect provider.
"""

import time
from dataclasses import replace
from hashlib import sha256

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.dashboard_pb2 import SignInRequest
from diegod.models import limits
from diegod.models.errors import Reason
from diegod.raftbbs.api.auth.sign_in import SignInService
from diegod.raftbbs.api.cluster.dashboard_settings import require_servable
from diegod.raftbbs.core.resources.sign_in import mapped_user
from diegod.rpc.methods import METHODS
from diegod.security.certificate import not_after_s, parse_certificate
from diegod.security.identity import Principal, Role, principal_from_certificate
from diegod.security.request import new_request
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.user_pb2 import Credential, User
from tests.unit.raftbbs.api.auth.test_credentials import FIRST, create, reason_of, states, store_ca
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, service, two_teams
from tests.unit.raftbbs.bbs import CLUSTER, refused

HOST = "dashboard.example.com"
DASHBOARD = Principal(CLUSTER, Role.DASHBOARD, "bbs-1")
LINK = FIRST + "a" * 48


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "member") as teams:
        assert (
            "does not store its CA"
            in (await refused(set_key(teams, "dashboard.host", HOST))).message
        )
        await store_ca(teams, tmp_path / "ca")
        await set_key(teams, "dashboard.host", f"HTTPS://{HOST.upper()}/")
        yield teams


async def set_key(teams, key, value, caller=ADMIN):
    return await teams.call(caller, "SettingService/Set", key=key, values=[value])


async def create_link(teams, caller=ADMIN, **fields):
    fields = {"credential_id": FIRST, "ttl_s": limits.SIGN_IN_S, **fields}
    return await create(teams, caller, link_sha256=sha256(LINK.encode()).digest(), **fields)


async def use_link(teams, link=LINK, later_s=0, role=Role.USER, hosts=()):
    request = SignInRequest(link=link, csr=new_request(role, ADMIN.id, hosts)[1])
    sign_in = SignInService(teams.bbs.handle, lambda: time.time() + later_s)
    return await sign_in.sign_in(request, DASHBOARD)


async def test_a_link_yields_one_certificate_for_its_own_user_regardless_of_the_csr(teams):
    await create_link(teams)
    for wrong in (FIRST, FIRST + "b" * 48, "f" * 64, "\0", "x" * 5000):
        assert await reason_of(use_link(teams, wrong)) is Reason.UNAUTHENTICATED
    reply = await use_link(teams, role=Role.BBS, hosts=["bbs.example.com"])
    assert principal_from_certificate(reply.certificate) == replace(SHOP, credential_id=FIRST)
    assert not_after_s(parse_certificate(reply.certificate)) <= time.time() + limits.SIGN_IN_S + 1
    assert await reason_of(use_link(teams)) is Reason.UNAUTHENTICATED
    entry = (await teams.call(ADMIN, "AuditService/List")).entries[-1]
    assert (entry.by, entry.command, entry.credential_id) == (str(SHOP), "sign_in", FIRST)


async def test_a_link_expires_and_is_revoked_with_its_user(teams):
    await create_link(teams)
    assert (
        await reason_of(use_link(teams, later_s=limits.SIGN_IN_LINK_S + 5))
        is Reason.UNAUTHENTICATED
    )
    await teams.call(ADMIN, "UserService/Remove", name=SHOP.id)
    await teams.add_users()
    assert await reason_of(use_link(teams)) is Reason.UNAUTHENTICATED


async def test_only_a_certificate_creates_a_link_and_only_a_short_lived_one(teams):
    assert await reason_of(create_link(teams, BLOG)) is Reason.PERMISSION_DENIED
    assert await reason_of(create_link(teams, ttl_s=limits.SIGN_IN_S + 1)) is Reason.INVALID_REQUEST
    await create_link(teams, user=ADMIN.id)
    signed_in = replace(ADMIN, credential_id=FIRST)
    for call in (
        create_link(teams, signed_in, credential_id="2" * 16),
        set_key(teams, "dashboard.oidc.issuer", "https://example.com", signed_in),
        teams.call(signed_in, "SettingService/Unset", key="dashboard.host"),
    ):
        assert await reason_of(call) is Reason.PERMISSION_DENIED


def test_the_dashboard_can_call_only_the_methods_of_a_sign_in_and_of_a_webhook():
    allowed = {
        name.partition("/")[2] for name, each in METHODS.items() if "dashboard" in each.roles
    }
    assert allowed == {"BeginSignIn", "SignIn", "Notify"}


def test_a_subject_takes_precedence_then_an_address_then_the_group_with_the_highest_role():
    users = [
        User(name="a", role=User.READER, emails=["a@example.com"], groups=["all"]),
        User(name="b", role=User.OPERATOR, groups=["developers"], subjects=["7"]),
    ]
    assert mapped_user(users, "7", "a@example.com", {"all"}) == ("b", c.SignIn(subject="7"))
    assert mapped_user(users, "1", "a@example.com", {"developers"}) == ("a", c.SignIn())
    assert mapped_user(users, "1", "", {"all", "developers"}) == ("b", c.SignIn(group="developers"))
    assert mapped_user(users, "a@example.com", "all", {"a@example.com", "Developers", "7"}) is None


async def test_a_person_is_signed_out_when_the_mapping_is_removed(teams):
    async def map_to_shop(**fields):
        return await teams.call(ADMIN, "UserService/Set", name=SHOP.id, **fields)

    await map_to_shop(emails=["Ann@example.com"], groups=["sales"])
    await teams.bbs.done(SHOP, sign_in=c.SignIn(credential_id=FIRST, person="ann@example.com"))
    await teams.bbs.done(SHOP, sign_in=c.SignIn(credential_id="2" * 16, person="x", group="sales"))
    assert (await map_to_shop(groups=["sales"])).unmapped == ["ann@example.com"]
    assert await states(teams) == {FIRST: Credential.REVOKED, "2" * 16: Credential.VALID}
    taken = teams.call(ADMIN, "UserService/Set", name=BLOG.id, groups=["sales"])
    assert await reason_of(taken) is Reason.RESOURCE_CONFLICT
    for caller, groups in ((BLOG, []), (SHOP, ["sales"]), (ADMIN, ["sales"])):
        listed = (await teams.call(caller, "UserService/List")).users
        assert [each for user in listed for each in user.groups] == groups
    for email in ("", "ann", "*@example.com", "Ann <a@example.com>", "a@example.com,b@example.com"):
        assert await reason_of(map_to_shop(emails=[email])) is Reason.INVALID_REQUEST, email


async def test_a_subject_belongs_to_one_user_and_is_signed_out_when_removed(teams):
    await teams.call(ADMIN, "UserService/Set", name=SHOP.id, subjects=["7"])
    await teams.bbs.done(SHOP, sign_in=c.SignIn(credential_id=FIRST, person="a@b", subject="7"))
    taken = teams.call(ADMIN, "UserService/Set", name=BLOG.id, subjects=["7"])
    assert await reason_of(taken) is Reason.RESOURCE_CONFLICT
    assert not any(each.subjects for each in (await teams.call(BLOG, "UserService/List")).users)
    reply = await teams.call(ADMIN, "UserService/Set", name=SHOP.id, emails=["a@b"])
    assert (reply.unmapped, await states(teams)) == (["7"], {FIRST: Credential.REVOKED})


async def test_the_client_secret_is_visible_only_to_an_admin_who_requests_it(teams):
    key = "dashboard.oidc.client_secret"
    assert "s3cr3t" not in str(await set_key(teams, key, " s3cr3t\r\n"))
    assert "s3cr3t" not in (await refused(set_key(teams, key, "s3cr3t\u200b"))).message
    for caller, name, fields in (
        (SHOP, "SettingService/List", {"key": key}),
        (ADMIN, "SettingService/List", {}),
        (ADMIN, "AuditService/List", {}),
    ):
        assert "s3cr3t" not in str(await teams.call(caller, name, **fields))
    assert (await teams.call(ADMIN, "SettingService/List", key=key)).settings[0].values == [
        "s3cr3t"
    ]
    assert HOST in str(await teams.call(SHOP, "SettingService/List"))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        *(
            ("dashboard.host", each)
            for each in ("*.example.com", "10.0.0.1", "a.example.com:8443", "")
        ),
        ("dashboard.oidc.issuer", "http://example.com"),
        ("dashboard.oidc.issuer", "http://localhost.example.com"),
        ("dashboard.oidc.issuer", "https://example.com/.well-known/openid-configuration"),
    ],
)
async def test_an_unusable_setting_is_rejected(teams, key, value):
    assert await reason_of(set_key(teams, key, value)) is Reason.INVALID_REQUEST


async def test_no_route_can_have_the_host_name_even_after_a_rollback(teams):
    routed = service("web", "shop", f"{HOST}/api")
    assert "the dashboard has that host name" in (await refused(teams.lrp(ADMIN, routed))).message
    await teams.call(ADMIN, "SettingService/Unset", key="dashboard.host")
    await teams.lrp(SHOP, routed)
    assert "LRP web has a route" in (await refused(set_key(teams, "dashboard.host", HOST))).message
    routed.ClearField("routes")
    routed.environment_variables["VERSION"] = "2"
    await teams.lrp(SHOP, routed)
    await set_key(teams, "dashboard.host", HOST)
    fields = {"process_guid": "web", "verb": "ROLLBACK", "to_version": 1}
    rolled_back = (await teams.call(SHOP, "LrpService/Control", **fields)).desired_lrp
    assert (rolled_back.version, len(rolled_back.routes.http)) == (3, 0)


async def test_the_automatic_host_name_of_an_lrp_is_rejected(teams):
    async def get_ingress(request, caller):
        return GetIngressReply(routers=[{"node_id": "r", "domain": "apps.test"}])

    await teams.lrp(SHOP, service("web", "shop"))
    arguments = (teams.bbs.handle, get_ingress, ADMIN)
    error = await refused(require_servable(*arguments, "web.apps.test"))
    assert "automatic host name of LRP web" in error.message
    await require_servable(*arguments, "other.apps.test")
