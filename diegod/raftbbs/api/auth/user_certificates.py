"""Rejects revoked user certificates, and records the others so that they can be listed."""

import asyncio

import structlog

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.member_handle import MemberHandle, raise_if_rejected
from diegod.raftbbs.core.resources.user_certificates import revocation_of
from diegod.raftbbs.store.state import StateView
from diegod.security.certificate import utc_text
from diegod.security.identity import Principal
from diegod.v1.user_pb2 import Credential

_log = structlog.get_logger("bbs")


def certificate_of(caller: Principal) -> c.UserCertificate:
    """Describe the caller's certificate. The result is empty for a machine or a credential."""
    if not caller.certificate_id:
        return c.UserCertificate()
    return c.UserCertificate(
        certificate_id=caller.certificate_id,
        user=caller.id,
        issued_at_s=int(caller.issued_s),
        expires_at_s=int(caller.expires_s),
    )


async def record_certificate(
    handle: MemberHandle, owner: Principal, caller: Principal, by: str
) -> None:
    record = c.RecordCertificate(certificate=certificate_of(owner), caller=certificate_of(caller))
    raise_if_rejected(
        (await handle.member.submit([c.Command(by=by, record_certificate=record)]))[0]
    )


class CertificateCheck:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle
        self._recording: dict[str, asyncio.Task[None]] = {}

    def require_valid(self, state: StateView, caller: Principal) -> None:
        """Raise DomainError if the caller's certificate was revoked.

        The leader records an unknown certificate in the background, because calls such as `bbs
        status` must work without a quorum.
        """
        id_ = caller.certificate_id
        if revoked := revocation_of(state, certificate_of(caller)):
            raise DomainError(
                Reason.UNAUTHENTICATED,
                f"certificate {id_} of user {caller.id} was revoked by {revoked.revoked_by} "
                f"({utc_text(revoked.revoked_at.seconds)}). An admin can issue a new one: "
                f"diegod ca issue user {caller.id}",
            )
        can_record = self._handle.member.leadership.leads and id_ not in self._recording
        if can_record and not state.get(Credential, id_):
            self._recording[id_] = asyncio.create_task(self._record(caller))

    async def _record(self, caller: Principal) -> None:
        by = f"bbs/{self._handle.member.identity.member_id}"
        try:
            await record_certificate(self._handle, caller, caller, by)
        except DomainError as error:
            _log.debug("certificate.record_failed", why=error.message)
            if error.reason is Reason.RESOURCE_CONFLICT:
                return  # the user is at the limit, so later calls must not retry
        del self._recording[caller.certificate_id]
