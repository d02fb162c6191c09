"""Listing and revoking user certificates, on a real member that starts without users."""

import time
from dataclasses import replace

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.errors import Reason
from diegod.raftbbs.api.cluster.machines import MachineService
from diegod.security.identity import Principal, Role, with_certificate
from diegod.security.request import new_request
from diegod.v1.user_pb2 import Credential
from tests.unit.raftbbs.api.auth.test_credentials import (
    SECOND,
    create,
    reason_of,
    revoke,
    states,
    store_ca,
)
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, Teams
from tests.unit.raftbbs.bbs import CLUSTER, running

MEMBER = Principal(CLUSTER, Role.BBS, "m1")


@pytest.fixture
async def teams(tmp_path):
    async with running(tmp_path / "member") as bbs:
        teams = Teams(bbs)
        machines = MachineService(bbs.handle, time.time)
        teams.handlers |= teams.permissions.guarded(machines.handlers())
        await store_ca(teams, tmp_path / "ca")
        yield teams


def unrecorded(digit, user=ADMIN, issued_s=0):
    """Return a caller whose certificate is from an earlier release or an offline CA."""
    return replace(user, certificate_id=digit * 20, issued_s=issued_s, expires_s=2**32)


async def issue(teams, caller=MEMBER, user=ADMIN):
    csr = new_request(Role.USER, user.id, ())[1]
    reply = await teams.call(caller, "MachineService/IssueCertificate", csr=csr)
    return with_certificate(user, reply.certificate)


async def test_a_certificate_is_listed_once_issued_or_used_and_can_be_revoked(teams):
    lost = unrecorded("a", SHOP)
    assert await states(teams, lost) == {}
    new = await issue(teams)
    listed = await states(teams, new, with_certificates=True)
    assert listed == dict.fromkeys([lost.certificate_id, new.certificate_id], Credential.VALID)
    assert await reason_of(revoke(teams, new, new.certificate_id)) is Reason.RESOURCE_CONFLICT
    assert not (await teams.call(MEMBER, "MachineService/ListEndpoints")).has_users
    await revoke(teams, new, lost.certificate_id)
    assert await reason_of(issue(teams, lost, SHOP)) is Reason.UNAUTHENTICATED
    assert (await teams.call(MEMBER, "MachineService/ListEndpoints")).has_users


async def test_revoking_all_includes_unlisted_certificates_but_not_the_callers(teams):
    own, renewed = unrecorded("a"), await issue(teams)
    await teams.add_users()
    await create(teams, user=ADMIN.id)
    await teams.call(own, "UserService/RevokeAll", user=ADMIN.id)
    for lost in (unrecorded("b"), renewed, replace(ADMIN, credential_id=SECOND)):
        assert await reason_of(states(teams, lost)) is Reason.UNAUTHENTICATED
    later = unrecorded("c", issued_s=time.time() + 60)
    for valid in (own, later, unrecorded("d", SHOP), await issue(teams, own)):
        await states(teams, valid)


async def test_only_an_admins_certificate_revokes_the_certificates_of_others(teams):
    await teams.add_users()
    await create(teams, user=ADMIN.id)
    shop = await issue(teams, user=SHOP)
    for caller in (BLOG, replace(ADMIN, credential_id=SECOND)):
        for call in (
            revoke(teams, caller, shop.certificate_id),
            teams.call(caller, "UserService/RevokeAll", user=SHOP.id),
        ):
            assert await reason_of(call) is Reason.PERMISSION_DENIED


async def test_the_limit_does_not_lock_out_the_owner_of_a_member(teams, monkeypatch):
    monkeypatch.setattr(limits, "USER_CREDENTIALS_MAX", 1)
    assert await reason_of(issue(teams, await issue(teams))) is Reason.RESOURCE_CONFLICT
    await issue(teams)


async def test_an_emergency_rotation_does_not_revoke_its_caller(teams):
    old, own = (await issue(teams)).certificate_id, (await issue(teams)).certificate_id
    stored = c.StoredAuthority(certificate=b"new")
    save = c.SaveAuthority(authority=stored, revoke_previous=True, caller_certificate_id=own)
    await teams.bbs.done(ADMIN, save_authority=save)
    listed = await states(teams, with_certificates=True)
    assert listed == {old: Credential.REVOKED, own: Credential.VALID}
