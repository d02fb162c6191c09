"""The UserService methods that create, list and revoke credentials.

They also list and revoke certificates.
"""

from collections.abc import Callable, Iterator

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.settings.keys import DASHBOARD_HOST, NO_DASHBOARD
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.api.auth.issuer import load_issuer
from diegod.raftbbs.api.auth.permissions import require_admin
from diegod.raftbbs.api.auth.user_certificates import certificate_of
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.resources.credentials import state_of
from diegod.raftbbs.core.resources.settings import setting_value
from diegod.rpc.handlers import Handlers
from diegod.security.certificate import not_after_s
from diegod.security.errors import SecurityError
from diegod.security.identity import (
    CERTIFICATE_ID,
    CREDENTIAL_ID,
    CREDENTIAL_ID_DIGITS,
    Principal,
    Role,
)
from diegod.v1 import user_pb2 as api

_SERVICE = "diegod.v1.UserService"
_NO_CA = (
    "the cluster does not store its CA key. Specify the CA's directory with --ca-dir, or import "
    "the key with diegod ca import"
)


class CredentialService:
    def __init__(self, handle: MemberHandle, wall: Callable[[], float]) -> None:
        self._handle = handle
        self._wall = wall

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/CreateCredential": self.create,
            f"{_SERVICE}/ListCredentials": self.list,
            f"{_SERVICE}/RevokeCredential": self.revoke,
            f"{_SERVICE}/RevokeAll": self.revoke_all,
        }

    async def create(
        self, request: api.CreateCredentialRequest, caller: Principal
    ) -> api.CreateCredentialReply:
        if problems := [*_id_problems(request.credential_id), *_problems(request, caller)]:
            raise invalid(problems)
        self._require_owner(caller, request.user, "create")
        if request.link_sha256:
            self._require_dashboard()
        if request.csr:
            return await self._create_signed(request, caller)
        credential = await self._register(request, caller, self._wall() + request.ttl_s)
        return api.CreateCredentialReply(credential=credential)

    async def list(
        self, request: api.ListCredentialsRequest, caller: Principal
    ) -> api.ListCredentialsReply:
        await self._handle.read(stale=False)
        self._require_owner(caller, request.user or caller.id, "list")
        with self._handle.state() as state:
            own, revision = state.user(caller.id), state.counters().revision
            is_admin = own.role == api.User.ADMIN if own else not state.has_users()
            user = request.user if is_admin else caller.id
            found = [each for each in state.scan(api.Credential) if user in ("", each.user)]
        if not request.with_certificates:
            found = [each for each in found if each.kind == api.Credential.CREDENTIAL]
        for each in found:
            each.is_current = each.credential_id == caller.certificate_id
        found.sort(key=lambda each: (each.user, each.since.ToNanoseconds()))
        credentials = [self._with_state(each, revision) for each in found]
        return api.ListCredentialsReply(credentials=credentials, revision=revision)

    async def revoke(
        self, request: api.RevokeCredentialRequest, caller: Principal
    ) -> api.RevokeCredentialReply:
        is_certificate = CERTIFICATE_ID.fullmatch(request.credential_id)
        if not is_certificate and (problems := [*_id_problems(request.credential_id)]):
            raise invalid(problems)
        if request.credential_id == caller.certificate_id:
            message = "you are using this certificate. Replace it first: diegod context renew"
            raise DomainError(Reason.RESOURCE_CONFLICT, message)
        if caller.credential_id not in ("", request.credential_id):
            message = "a credential can revoke only itself. Use a context with a user certificate"
            raise DomainError(Reason.PERMISSION_DENIED, message)
        await self._handle.read(stale=False)
        self._require_owner(caller, self._get(request.credential_id).user, "revoke")
        revoke = c.RevokeCredential(credential_id=request.credential_id)
        await self._handle.write(caller, request, c.Command(revoke_credential=revoke))
        return api.RevokeCredentialReply(credential=self._get(request.credential_id))

    async def revoke_all(
        self, request: api.RevokeAllRequest, caller: Principal
    ) -> api.RevokeAllReply:
        if problems := [*_user_problems(request.user, caller)]:
            raise invalid(problems)
        self._require_owner(caller, request.user, "revoke")
        revoke = c.RevokeAll(user=request.user, caller=certificate_of(caller))
        outcome = await self._handle.write(caller, request, c.Command(revoke_all=revoke))
        return api.RevokeAllReply(revision=outcome.revision)

    async def _create_signed(
        self, request: api.CreateCredentialRequest, caller: Principal
    ) -> api.CreateCredentialReply:
        issuer = await load_issuer(self._handle, self._wall)
        if issuer is None:
            raise DomainError(Reason.INVALID_STATE_TRANSITION, _NO_CA)
        csr = issuer.parse(request.csr)
        if csr.principal != Principal(caller.cluster, Role.USER, request.user):
            raise invalid([Problem("csr", f"is for {csr.principal}, not user/{request.user}")])
        expiry_s = min(issuer.now + request.ttl_s, not_after_s(issuer.authority.certificate))
        credential = await self._register(request, caller, expiry_s)
        life_s = max(1, credential.expires_at.seconds - issuer.now)  # a retry cannot extend it
        return api.CreateCredentialReply(
            credential=credential,
            certificate=issuer.sign(csr.for_credential(request.credential_id), life_s),
            authority=issuer.trusted,
        )

    async def _register(
        self, request: api.CreateCredentialRequest, caller: Principal, expiry_s: float
    ) -> api.Credential:
        create = c.CreateCredential(
            credential_id=request.credential_id,
            user=request.user,
            description=request.description,
            expires_at_ns=int(expiry_s) * NS_PER_S,
            link_sha256=request.link_sha256,
        )
        await self._handle.write(caller, request, c.Command(create_credential=create))
        return self._get(request.credential_id)

    def _require_dashboard(self) -> None:
        """Raise DomainError unless the dashboard's host name is set."""
        with self._handle.state() as state:
            if not setting_value(state, DASHBOARD_HOST):
                raise DomainError(Reason.INVALID_STATE_TRANSITION, NO_DASHBOARD)

    def _require_owner(self, caller: Principal, user: str, action: str) -> None:
        if user != caller.id:
            with self._handle.state() as state:
                require_admin(state, caller, f"{action} credentials of another user")

    def _get(self, credential_id: str) -> api.Credential:
        with self._handle.state() as state:
            if (found := state.get(api.Credential, credential_id)) is not None:
                return self._with_state(found, state.counters().revision)
        raise DomainError(
            Reason.RESOURCE_NOT_FOUND,
            f"credential {credential_id} does not exist. List the credentials with: "
            "diegod user credentials --list",
        )

    def _with_state(self, credential: api.Credential, revision: int) -> api.Credential:
        credential.state = state_of(credential, revision, int(self._wall() * NS_PER_S))
        return credential


def _id_problems(credential_id: str) -> Iterator[Problem]:
    """Validate a credential ID.

    The message omits the ID, because a user may have passed the secret value by mistake.
    """
    if not CREDENTIAL_ID.fullmatch(credential_id):
        yield Problem("credential_id", f"must be {CREDENTIAL_ID_DIGITS} hexadecimal digits")


def _user_problems(user: str, caller: Principal) -> Iterator[Problem]:
    try:
        Principal(caller.cluster, Role.USER, user)
    except SecurityError as error:
        yield Problem("user", error.message)


def _problems(request: api.CreateCredentialRequest, caller: Principal) -> Iterator[Problem]:
    yield from _user_problems(request.user, caller)
    if not limits.CREDENTIAL_TTL_S_MIN <= request.ttl_s <= limits.CREDENTIAL_TTL_S_MAX:
        days = limits.CREDENTIAL_TTL_S_MAX // 86_400
        yield Problem("ttl_s", f"must be between 1 minute and {days} days")
    is_short = request.ttl_s <= limits.SIGN_IN_S
    if request.link_sha256 and (len(request.link_sha256) != 32 or request.csr or not is_short):
        why = f"must have 32 bytes, no csr, and a ttl_s of at most {limits.SIGN_IN_S}"
        yield Problem("link_sha256", why)
    chars_max = limits.CREDENTIAL_DESCRIPTION_CHARS_MAX
    if len(request.description) > chars_max or not request.description.isprintable():
        yield Problem("description", f"must be one line of at most {chars_max} characters")
