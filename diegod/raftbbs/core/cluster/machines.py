"""Rules for joining and removing machines: join tokens, and the CA that the cluster stores.

A token has an expiry time and a number of uses. Its holder authenticates with a certificate. The
cluster stores only a digest of that certificate's key, never the key.
"""

from typing import NamedTuple

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Decision, RecordRemoved, RecordsKept, Refused
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import (
    JOIN,
    USER,
    CommandRule,
    RecordKind,
)
from diegod.raftbbs.core.resources.credentials import revoke_all
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.machine_pb2 import MachineToken, RemovedMachine

LIFE_OF_PEOPLE_S = 365 * 86_400  # the lifetime of user certificates, which are renewed manually
_SECOND_NS = 1_000_000_000
_KEPT_AFTER_END_S = 30 * 86_400


def save_token(view: View, command: c.SaveToken, context: CommandContext) -> Decision:
    """Store a join token. A retry with the same token changes nothing."""
    known = view.token(command.token_id)
    if known is not None:
        if known.key_sha256 == command.key_sha256:
            return RecordsKept((), context.revision)
        return Refused(Reason.RESOURCE_CONFLICT, f'token "{command.token_id}" already exists')
    token = MachineToken(
        token_id=command.token_id,
        roles=command.roles,
        zone=command.zone,
        uses=command.uses,
        expires_at=stamp(context.at_ns + command.ttl_s * _SECOND_NS),
        since=stamp(context.at_ns),
        by=context.by,
    )
    stored = c.StoredToken(token=token, key_sha256=command.key_sha256)
    old = tuple(each for each in view.tokens() if is_forgotten(each.token, context.at_ns))
    return RecordsKept((stored,), context.revision, forgotten=old)


def is_forgotten(token: MachineToken, now_ns: int) -> bool:
    """Whether a token expired so long ago that its record of joins is no longer needed."""
    return now_ns >= token.expires_at.ToNanoseconds() + _KEPT_AFTER_END_S * _SECOND_NS


def remove_token(view: View, command: c.RemoveToken, context: CommandContext) -> Decision:
    stored = view.token(command.token_id)
    if stored is None:
        return not_found("token", command.token_id)
    return RecordRemoved(stored, context.revision)


def use_token(view: View, command: c.UseToken, context: CommandContext) -> Decision:
    """Count one use of a token. A retry is not counted again."""
    stored = view.token(command.token_id)
    if command.token_id != context.caller_id or stored is None:
        return Refused(
            Reason.PERMISSION_DENIED, f"the token {context.caller_id} was revoked. {_ANOTHER}"
        )
    token = stored.token
    # A retry must be for the same machine, or one request ID could join any number of them.
    if (command.request_id, command.node_id) in zip(
        stored.request_ids, token.node_ids, strict=True
    ):
        return RecordsKept((), context.revision)
    if context.at_ns >= token.expires_at.ToNanoseconds():
        return Refused(Reason.PERMISSION_DENIED, f"the token {token.token_id} expired. {_ANOTHER}")
    if len(token.node_ids) >= token.uses:
        return Refused(
            Reason.PERMISSION_DENIED,
            f"the token {token.token_id} has no uses left: it was used by "
            f"{', '.join(token.node_ids)}. {_ANOTHER}",
        )
    token.node_ids.append(command.node_id)
    stored.request_ids.append(command.request_id)
    return RecordsKept((stored,), context.revision)


_ANOTHER = "Create a new one: diegod token create"


def remove_machine(view: View, command: c.RemoveMachine, context: CommandContext) -> Decision:
    """Revoke a machine's current certificates. If it joins again, its new ones are valid."""
    removed = RemovedMachine(node_id=command.node_id, since=stamp(context.at_ns), by=context.by)
    routers = tuple(each for each in view.routers() if each.node_id == command.node_id)
    return RecordsKept((removed,), context.revision, forgotten=routers)


def save_authority(view: View, command: c.SaveAuthority, context: CommandContext) -> Decision:
    """Store a CA.

    A new CA takes over gradually, one rotation at a time, unless it revokes the previous CA.
    """
    stored, known = command.authority, view.authority()
    if known is None:
        return RecordsKept((stored,), context.revision)
    is_only_ca = known.certificate == stored.certificate and not known.former_certificate
    if command.revoke_previous and not is_only_ca:
        own_id = command.caller_certificate_id  # the new CA has issued it
        revoked = [e for e in revoke_all(view, None, context) if e.credential_id != own_id]
        return RecordsKept((stored, *revoked), context.revision, forgotten=tuple(view.tokens()))
    if known.certificate == stored.certificate:
        stored.former_certificate, stored.former_key = known.former_certificate, known.former_key
        stored.changed_at_ns = known.changed_at_ns
    elif len(authorities(known, context.at_ns).trusted) > 1:
        return Refused(
            Reason.INVALID_STATE_TRANSITION,
            "the previous CA rotation is still in progress: the old CA's certificates "
            "are still valid",
        )
    else:
        stored.former_certificate, stored.former_key = known.certificate, known.key
        stored.changed_at_ns = context.at_ns
    return RecordsKept((stored,), context.revision)


class Authorities(NamedTuple):
    """The CA that currently signs, and the CAs to trust."""

    certificate: bytes
    key: bytes
    trusted: tuple[bytes, ...]


def authorities(stored: c.StoredAuthority, now_ns: int) -> Authorities:
    """Return the signing CA and the trusted CAs.

    A rotation has two phases. First the old CA signs while the new one is distributed. Then the new
    CA signs while the old certificates expire. Each phase lasts one certificate lifetime, so every
    holder of a valid certificate receives the new CA in time.
    """
    new, old = (stored.certificate, stored.key), (stored.former_certificate, stored.former_key)
    life_ns = max(stored.certificate_life_s, LIFE_OF_PEOPLE_S) * _SECOND_NS
    if not stored.former_certificate or now_ns >= stored.changed_at_ns + 2 * life_ns:
        return Authorities(*new, (new[0],))
    signing = old if now_ns < stored.changed_at_ns + life_ns else new
    return Authorities(*signing, (old[0], new[0]))


TOKEN_KIND = RecordKind(
    name="token",
    message=c.StoredToken,
    key=lambda stored: stored.token.token_id,
    key_fields=("token_id",),
    commands={
        "save_token": CommandRule(USER, save_token, deduplicated=False),
        "remove_token": CommandRule(USER, remove_token),
        "use_token": CommandRule(JOIN, use_token),
    },
)

#: The cluster stores at most one CA, under this key.
AUTHORITY_KEY = "ca"

AUTHORITY_KIND = RecordKind(
    name="authority",
    message=c.StoredAuthority,
    key=lambda stored: AUTHORITY_KEY,
    key_fields=(),
    commands={"save_authority": CommandRule(USER, save_authority)},
)

REMOVED_MACHINE_KIND = RecordKind(
    name="removed_machine",
    message=RemovedMachine,
    key=lambda machine: machine.node_id,
    key_fields=(),
    commands={"remove_machine": CommandRule(USER, remove_machine)},
)
