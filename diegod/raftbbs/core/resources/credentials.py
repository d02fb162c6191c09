"""Rules for credentials: user certificates for pipelines and sign-ins, revocable one by one.

A credential is accepted only while it has a valid record. A revoked record is retained until its
certificate has expired, so that its ID cannot be registered again.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models import limits
from diegod.models.cluster.epochs import epoch_of
from diegod.models.errors import Reason
from diegod.models.timestamps import NS_PER_S, nanoseconds, stamp
from diegod.raftbbs.core.decision import Decision, RecordsKept, Refused
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import BBS, USER, CommandRule, RecordKind
from diegod.raftbbs.core.resources import user_certificates
from diegod.raftbbs.core.resources.sign_in import BAD_LINK, is_mapped, is_unused_link
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.user_pb2 import Credential, User

_RETAINED_AFTER_EXPIRY_NS = 30 * 86_400 * NS_PER_S


def state_of(credential: Credential, revision: int, now_ns: int) -> Credential.State.ValueType:
    if credential.revoked_by:
        return Credential.REVOKED
    if now_ns >= nanoseconds(credential.expires_at):
        return Credential.EXPIRED
    if credential.kind == Credential.CERTIFICATE:
        return Credential.VALID
    return Credential.VALID if credential.epoch == epoch_of(revision) else Credential.INVALIDATED


def create(view: View, command: c.CreateCredential, context: CommandContext) -> Decision:
    if view.get(User, command.user) is None:
        return not_found("user", command.user)
    if (known := view.get(Credential, command.credential_id)) is not None:
        return _repeat_creation(known, command, context)
    return _added(view, command, context)


def sign_in(view: View, command: c.SignIn, context: CommandContext) -> Decision:
    """Record a sign-in.

    The command is sent in the user's name. It succeeds only once for each link or ID token.
    """
    known = view.get(Credential, command.credential_id)
    if command.link_sha256:
        is_valid = known and state_of(known, context.revision, context.at_ns) == Credential.VALID
        if not (known and is_valid and is_unused_link(known, command.link_sha256, context.at_ns)):
            return Refused(Reason.UNAUTHENTICATED, BAD_LINK)
        known.ClearField("link_sha256")
        return RecordsKept((known,), context.revision)
    if known is not None:
        return Refused(Reason.UNAUTHENTICATED, "this ID token was already used. Sign in again")
    user = view.get(User, context.caller_id)
    if user is None or not is_mapped(user, command):
        return Refused(Reason.PERMISSION_DENIED, f"the access of {command.person} was just removed")
    new = c.CreateCredential(
        credential_id=command.credential_id,
        user=user.name,
        description=f"sign-in of {command.person}",
        expires_at_ns=context.at_ns + limits.SIGN_IN_S * NS_PER_S,
    )
    return _added(view, new, context, command.person, command.group, command.subject)


def _added(
    view: View,
    command: c.CreateCredential,
    context: CommandContext,
    person: str = "",
    group: str = "",
    subject: str = "",
) -> Decision:
    others = [each for each in view.scan(Credential) if each.kind == Credential.CREDENTIAL]
    deleted = _expired_before(others, context.at_ns - _RETAINED_AFTER_EXPIRY_NS)
    own = [each for each in others if each.user == command.user]
    if len(own) >= limits.USER_CREDENTIALS_MAX:
        deleted = _expired_before(own, context.at_ns)
        if not deleted:
            message = (
                f"user {command.user} has {len(own)} unexpired credentials, which is the limit. "
                "Wait until one expires, or add another user"
            )
            return Refused(Reason.RESOURCE_CONFLICT, message)
    credential = Credential(
        credential_id=command.credential_id,
        user=command.user,
        description=command.description,
        since=stamp(context.at_ns),
        by=context.by,
        expires_at=stamp(command.expires_at_ns),
        epoch=epoch_of(context.revision),
        person=person,
        group=group,
        subject=subject,
        link_sha256=command.link_sha256,
    )
    return RecordsKept((credential,), context.revision, forgotten=deleted)


def revoke(view: View, command: c.RevokeCredential, context: CommandContext) -> Decision:
    credential = view.get(Credential, command.credential_id)
    if credential is None:
        return not_found("credential", command.credential_id)
    is_repeat = bool(credential.revoked_by)
    return RecordsKept((_mark_revoked(credential, context),), context.revision, is_repeat=is_repeat)


def revoke_others(view: View, command: c.RevokeAll, context: CommandContext) -> Decision:
    """Revoke all of a user's credentials and certificates, except the caller's.

    The caller's certificate remains valid, so it gets a record if it has none.
    """
    own_id = command.caller.certificate_id
    if user_certificates.revocation_of(view, command.caller):
        return user_certificates.REVOKED
    records = [e for e in revoke_all(view, command.user, context) if e.credential_id != own_id]
    if own_id and view.get(Credential, own_id) is None:
        records.append(user_certificates.new_record(command.caller))
    unlisted = Credential(
        kind=Credential.UNLISTED_CERTIFICATES,
        credential_id=user_certificates.unlisted_id(command.user),
        user=command.user,
        since=stamp(context.at_ns),
    )
    return RecordsKept((*records, _mark_revoked(unlisted, context)), context.revision)


def revoke_all(view: View, user: str | None, context: CommandContext) -> tuple[Credential, ...]:
    """Return the user's credentials and certificates, marked as revoked. None means all users."""
    active = [
        each for each in view.scan(Credential) if user in (None, each.user) and not each.revoked_by
    ]
    return tuple(_mark_revoked(each, context) for each in active)


def revoke_unmapped(view: View, user: User, context: CommandContext) -> list[Credential]:
    """Return the records that revoke sign-ins through an address or group that the user lost."""
    own = (each for each in view.scan(Credential) if each.user == user.name and each.person)
    lost = [e for e in own if not e.revoked_by and not is_mapped(user, e)]
    return [_mark_revoked(each, context) for each in lost]


def _repeat_creation(
    known: Credential, command: c.CreateCredential, context: CommandContext
) -> Decision:
    """Handle a repeated creation. A retry succeeds without changing the record."""
    is_valid = state_of(known, context.revision, context.at_ns) == Credential.VALID
    if is_valid and (known.user, known.by) == (command.user, context.by):
        return RecordsKept((), context.revision, is_repeat=True)
    return Refused(Reason.RESOURCE_CONFLICT, f'credential "{known.credential_id}" already exists')


def _expired_before(credentials: list[Credential], at_ns: int) -> tuple[Credential, ...]:
    return tuple(each for each in credentials if nanoseconds(each.expires_at) < at_ns)


def _mark_revoked(credential: Credential, context: CommandContext) -> Credential:
    if not credential.revoked_by:
        credential.revoked_by = context.by
        credential.revoked_at.CopyFrom(stamp(context.at_ns))
    return credential


KIND = RecordKind(
    name="credential",
    message=Credential,
    key=lambda credential: credential.credential_id,
    key_fields=("credential_id", "user", "certificate.certificate_id"),
    commands={
        "create_credential": CommandRule(USER, create, deduplicated=False),
        "sign_in": CommandRule(USER, sign_in, deduplicated=False),
        "revoke_credential": CommandRule(USER, revoke),
        "revoke_all": CommandRule(USER, revoke_others),
        "record_certificate": CommandRule(USER, user_certificates.record, other_roles=(BBS,)),
    },
)
