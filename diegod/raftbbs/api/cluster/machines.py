"""MachineService: manages join tokens, and issues and renews certificates.

The CA key never leaves the BBS. The names in a certificate request are checked before it is signed,
because a certificate for another node's host could be used to impersonate that node.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from diegod.config.cluster_keys import MESH, values_for
from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.settings.keys import PUBLIC_ADDRESS
from diegod.raftbbs.api.auth.issuer import Issuer, load_issuer
from diegod.raftbbs.api.auth.permissions import require_admin
from diegod.raftbbs.api.auth.user_certificates import record_certificate
from diegod.raftbbs.api.cluster.machine_addresses import call_back, own_endpoint, public_hosts
from diegod.raftbbs.api.cluster.settings_rollout import mesh_of_cells, stored_values
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.cluster import membership
from diegod.raftbbs.core.cluster.machines import LIFE_OF_PEOPLE_S, is_forgotten
from diegod.raftbbs.core.resources.settings import named_values
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.cluster import MachineApi
from diegod.rpc.revocation import forwarded_caller, refuse_removed
from diegod.security.authority import parse_authority
from diegod.security.certificate import hosts_of
from diegod.security.errors import SecurityError
from diegod.security.hosts import is_loopback, split_address
from diegod.security.identity import SERVER_ROLES, Principal, Role, with_certificate
from diegod.security.request import Request
from diegod.security.tokens import key_sha256
from diegod.v1 import machine_pb2 as api
from diegod.v1.record_pb2 import Cell

_SERVICE = "diegod.v1.MachineService"
_LIFE_S = 90 * 86_400
_LIFE_S_MIN = 20
_LIFE_S_MAX = 3650 * 86_400
TTL_S_MAX = 30 * 86_400
USES_MAX = 1000
_FORWARD_S = 10.0
_NO_AUTHORITY = (
    "the cluster does not store its CA key. Import it with diegod ca import --dir CA. To leave the "
    "key outside the cluster, issue certificates by hand: run diegod ca csr on each machine, then "
    "diegod ca sign on the machine that has the key"
)


class MachineService:
    def __init__(
        self,
        handle: MemberHandle,
        wall: Callable[[], float],
        connected: Callable[[str], bool] = lambda member_id: False,
        dialer: Dialer | None = None,
    ) -> None:
        """`connected` returns whether this member is connected to a given member."""
        self._handle = handle
        self._wall = wall
        self._connected = connected
        self._dialer = dialer

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/CreateToken": self.create_token,
            f"{_SERVICE}/ListTokens": self.list_tokens,
            f"{_SERVICE}/RevokeToken": self.revoke_token,
            f"{_SERVICE}/KeepAuthority": self.keep_authority,
            f"{_SERVICE}/Join": self.join,
            f"{_SERVICE}/CallBack": partial(call_back, self._handle),
            f"{_SERVICE}/RenewCertificate": self.renew_certificate,
            f"{_SERVICE}/IssueCertificate": self.issue_certificate,
            f"{_SERVICE}/Remove": self.remove,
            f"{_SERVICE}/ListEndpoints": self.list_endpoints,
        }

    async def create_token(
        self, request: api.CreateTokenRequest, caller: Principal
    ) -> api.CreateTokenReply:
        if problems := list(_problems(request)):
            raise invalid(problems)
        issuer = await self._issuer()
        asked = issuer.parse(request.csr)
        if asked.principal != Principal(issuer.authority.cluster, Role.JOIN, request.token_id):
            raise _refusal(f"the request is for {asked.principal}, not join/{request.token_id}")
        save = c.SaveToken(
            token_id=request.token_id,
            roles=request.roles,
            zone=request.zone,
            uses=request.uses,
            ttl_s=request.ttl_s,
            key_sha256=key_sha256(asked.public_key),
        )
        await self._handle.write(caller, request, c.Command(save_token=save))
        with self._handle.state() as state:
            stored = state.token(request.token_id)
        return api.CreateTokenReply(
            token=stored.token if stored else None,
            certificate=issuer.sign(asked, request.ttl_s),
            authority=issuer.trusted,
        )

    async def list_tokens(
        self, request: api.ListTokensRequest, caller: Principal
    ) -> api.ListTokensReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            now = state.counters()
            tokens = [each.token for each in state.tokens()]
            there = [each for each in tokens if not is_forgotten(each, now.at_ns)]
            return api.ListTokensReply(tokens=there, revision=now.revision)

    async def revoke_token(
        self, request: api.RevokeTokenRequest, caller: Principal
    ) -> api.RevokeTokenReply:
        command = c.Command(remove_token=c.RemoveToken(token_id=request.token_id))
        outcome = await self._handle.write(caller, request, command)
        return api.RevokeTokenReply(revision=outcome.revision)

    async def keep_authority(
        self, request: api.KeepAuthorityRequest, caller: Principal
    ) -> api.KeepAuthorityReply:
        """Store the CA and its key.

        The store must be encrypted, or a copy of it would give full access to the cluster.
        """
        try:
            authority = parse_authority(request.certificate, request.key)
        except SecurityError as error:
            raise _refusal(error.message) from None
        if authority.cluster != caller.cluster:
            raise _refusal(f'this CA belongs to a different cluster, "{authority.cluster}"')
        with self._handle.state() as state:
            known = state.authority()
        life_s = request.certificate_life_s or (known.certificate_life_s if known else _LIFE_S)
        if not _LIFE_S_MIN <= life_s <= _LIFE_S_MAX:
            raise _refusal(
                f"the certificate lifetime must be between {_LIFE_S_MIN} s and "
                f"{_LIFE_S_MAX // 86_400} days"
            )
        if not self._handle.member.rekey_progress().active_key:
            raise DomainError(
                Reason.INVALID_STATE_TRANSITION,
                "this member's store is not encrypted, so the CA key would be stored in plain "
                "text. Set a key under [bbs.encryption] on every member first",
            )
        stored = c.StoredAuthority(
            certificate=authority.certificate_pem, key=request.key, certificate_life_s=life_s
        )
        save = c.SaveAuthority(authority=stored, revoke_previous=request.revoke_previous)
        save.caller_certificate_id = caller.certificate_id
        command = c.Command(save_authority=save)
        outcome = await self._handle.write(caller, request, command)
        return api.KeepAuthorityReply(revision=outcome.revision)

    async def join(self, request: api.JoinRequest, caller: Principal) -> api.JoinReply:
        """Issue certificates to a joining machine.

        The token's use is counted only after all other checks pass.
        """
        issuer = await self._issuer()
        asked = [issuer.parse(each) for each in request.csrs]
        with self._handle.state() as state:
            stored = state.token(caller.id)
            wanted = sorted(stored.token.roles) if stored else []
            cell = state.cell(request.node_id)
            removed = state.removed_machine(request.node_id)
        known = membership.find(self._handle.member.members, request.node_id)
        if stored and sorted(each.principal.role for each in asked) != wanted:
            raise _refusal(f"this token can only be used to join as {' and '.join(wanted)}")
        if any(each.principal.id != request.node_id for each in asked):
            raise _refusal(f"the certificate requests must be for {request.node_id}")
        if "cell" in wanted and cell is not None and cell.state == Cell.PRESENT:
            raise DomainError(
                Reason.RESOURCE_CONFLICT,
                f"cell {cell.cell_id} is already running at {cell.address}. Choose another name "
                "for this machine with --id. If it is the same machine, stop its agent first",
            )
        if "bbs" in wanted and known is not None and self._is_reachable(request.node_id):
            raise DomainError(
                Reason.RESOURCE_CONFLICT,
                f"member {known.member_id} is already running at {known.address}. Choose another "
                "name for this machine with --id. If it is the same machine, stop its member first",
            )
        self._reject_foreign_hosts(asked)
        use = c.UseToken(token_id=caller.id, node_id=request.node_id, request_id=request.request_id)
        await self._handle.write(caller, request, c.Command(use_token=use))
        reply = api.JoinReply(
            cluster_name=issuer.authority.cluster,
            certificates=[issuer.sign(each, removed=removed) for each in asked],
            authority=issuer.trusted,
            endpoints=self._endpoints(),
            zone=stored.token.zone if stored else "",
            was_cell="cell" in wanted and cell is not None,
            was_member="bbs" in wanted and known is not None,
        )
        with self._handle.state() as state:
            values = stored_values(state)
            reply.mesh = "" if MESH in values else mesh_of_cells(state)
        for role in wanted:
            reply.settings.update(values_for(role, values))
        if "bbs" in wanted:
            keyring = self._handle.member.environment.keyring
            reply.encryption_key_name = keyring.active
            reply.encryption_key = keyring.keys[keyring.active].secret if keyring.active else b""
        return reply

    async def renew_certificate(
        self, request: api.RenewCertificateRequest, caller: Principal
    ) -> api.RenewCertificateReply:
        issuer = await self._issuer()
        asked = issuer.parse(request.csr)
        if asked.principal != caller:
            raise _refusal(f"the request is for {asked.principal}, not for {caller}")
        with self._handle.state() as state:
            removed = state.removed_machine(caller.id)
        refuse_removed(caller, removed)  # essential here: a new certificate would be valid
        self._reject_foreign_hosts([asked])
        return api.RenewCertificateReply(
            certificate=issuer.sign(asked, removed=removed),
            authority=issuer.trusted,
        )

    async def issue_certificate(
        self, request: api.IssueCertificateRequest, caller: Principal
    ) -> api.IssueCertificateReply:
        """Issue a user certificate, at the request of a user or a member.

        Members are allowed because the machine's owner may be locked out, and could read the CA key
        anyway.
        """
        issuer = await self._issuer()
        asked = issuer.parse(request.csr)
        if asked.principal.role is not Role.USER:
            raise _refusal(f"{asked.principal} is not a user: machines must join with a token")
        if caller.role is Role.USER and asked.principal.id != caller.id:
            with self._handle.state() as state:
                require_admin(state, caller, "request a certificate for another user")
        if not self._handle.member.leadership.leads:
            return await self._issue_at_leader(request, caller)
        certificate = issuer.sign(asked, LIFE_OF_PEOPLE_S)
        owner = with_certificate(asked.principal, certificate)
        await record_certificate(self._handle, owner, caller, str(caller))
        return api.IssueCertificateReply(certificate=certificate, authority=issuer.trusted)

    async def _issue_at_leader(
        self, request: api.IssueCertificateRequest, caller: Principal
    ) -> api.IssueCertificateReply:
        """Forward the request to the leader.

        Released clients send this request to any member, and follow no redirect for it.
        """
        address = self._handle.member.not_leader().leader_address
        if not address or self._dialer is None:
            raise self._handle.member.no_leader()
        user = forwarded_caller(caller) if caller.role is Role.USER else ""
        return await self._dialer.call(
            address, MachineApi.ISSUE_CERTIFICATE, request, _FORWARD_S, user
        )

    async def remove(
        self, request: api.RemoveMachineRequest, caller: Principal
    ) -> api.RemoveMachineReply:
        try:
            Principal(caller.cluster, Role.CELL, request.node_id)
        except SecurityError as error:
            raise invalid([Problem("node_id", error.message)]) from None
        command = c.Command(remove_machine=c.RemoveMachine(node_id=request.node_id))
        outcome = await self._handle.write(caller, request, command)
        return api.RemoveMachineReply(revision=outcome.revision)

    async def list_endpoints(
        self, request: api.ListEndpointsRequest, caller: Principal
    ) -> api.ListEndpointsReply:
        public = public_hosts(self._handle) if caller.role is Role.USER else {}
        with self._handle.state() as state:
            return api.ListEndpointsReply(
                endpoints=self._endpoints(),
                own_endpoint=own_endpoint(self._handle),
                public_hosts=public,
                removed_machines=state.removed_machines(),
                has_users=state.restricts_users(),
            )

    def _is_reachable(self, member_id: str) -> bool:
        return member_id == self._handle.member.identity.member_id or self._connected(member_id)

    def _endpoints(self) -> list[str]:
        return [each.address for each in self._handle.member.members.members]

    async def _issuer(self) -> Issuer:
        issuer = await load_issuer(self._handle, self._wall)
        if issuer is None:
            raise DomainError(Reason.INVALID_STATE_TRANSITION, _NO_AUTHORITY)
        return issuer

    def _reject_foreign_hosts(self, asked: Sequence[Request]) -> None:
        with self._handle.state() as state:
            is_member = any(each.principal.role is Role.BBS for each in asked)
            taken = dict(self._hosts(state, is_member=is_member))
        for each in asked:
            for host in hosts_of(each.hosts):
                owner = taken.get(host, each.principal.id)
                if owner != each.principal.id and not is_loopback(host):
                    raise DomainError(
                        Reason.PERMISSION_DENIED,
                        f"{host} is the host of {owner}, so {each.principal} cannot get a "
                        "certificate for it. A machine must use the same name for all its roles: "
                        f"--id {owner}",
                    )

    def _hosts(self, state: StateView, *, is_member: bool) -> Iterator[tuple[str, str]]:
        """Return the known hosts of all nodes, each with its node."""
        public = named_values(state, PUBLIC_ADDRESS)
        for member in self._handle.member.members.members:
            if member.member_id in public and not is_member:  # members may share a load balancer
                yield public[member.member_id], member.member_id
        for cell in state.scan(Cell):
            yield split_address(cell.address)[0], cell.cell_id
        for member in self._handle.member.members.members:
            yield split_address(member.address)[0], member.member_id


def _refusal(message: str) -> DomainError:
    return DomainError(Reason.INVALID_REQUEST, message)


def _problems(request: api.CreateTokenRequest) -> Iterator[Problem]:
    known = [str(role) for role in (*SERVER_ROLES, Role.ROUTER)]
    if not request.roles or not set(request.roles) <= set(known):
        yield Problem("roles", f"must be one or more of {', '.join(known)}")
    if not 1 <= request.uses <= USES_MAX:
        yield Problem("uses", f"must be between 1 and {USES_MAX}")
    if not 60 <= request.ttl_s <= TTL_S_MAX:
        yield Problem("ttl_s", f"must be between 1 minute and {TTL_S_MAX // 86_400} days")
