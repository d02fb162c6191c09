"""Rules for users. At least one admin always remains, so that users can still be managed.

Users are not watched.
"""

from collections.abc import Iterable

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Decision, RecordRemoved, RecordsKept, Refused
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import (
    USER,
    CommandRule,
    RecordKind,
)
from diegod.raftbbs.core.resources import credentials
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.user_pb2 import Credential, User


def save(view: View, command: c.SaveUser, context: CommandContext) -> Decision:
    """Store a user.

    Adding the first user also makes the caller an admin, who would otherwise lose access.
    """
    known = {user.name: user for user in view.users()}
    kept = [_user(command.name, command.role, command.domains, context)]
    kept[0].emails.extend(sorted(set(command.emails)))
    kept[0].groups.extend(sorted(set(command.groups)))
    kept[0].subjects.extend(sorted(set(command.subjects)))
    if refusal := _mapped_twice(kept[0], known.values()):
        return refusal
    if _is_repeat(known.get(command.name), kept[0]):
        return RecordsKept((), context.revision, is_repeat=True)
    if not known and command.name != context.caller_id:
        kept.insert(0, _user(context.caller_id, User.ADMIN, (), context))
    if not _has_admin({**known, **{user.name: user for user in kept}}.values()):
        return _last_admin_rejection(command.name)
    revoked = credentials.revoke_unmapped(view, kept[-1], context)
    return RecordsKept((*revoked, *kept), context.revision)


def remove(view: View, command: c.RemoveUser, context: CommandContext) -> Decision:
    known = {user.name: user for user in view.users()}
    user = known.pop(command.name, None)
    if user is None:
        return not_found("user", command.name)
    if not _has_admin(known.values()):
        return _last_admin_rejection(command.name)
    owned = credentials.revoke_all(view, user.name, context)
    if revoked := tuple(each for each in owned if each.kind == Credential.CREDENTIAL):
        return RecordsKept(revoked, context.revision, forgotten=(user,))
    return RecordRemoved(user, context.revision)


def audit_port_forward(view: View, command: c.PortForward, context: CommandContext) -> Decision:
    """Add a port forward to the audit log.

    This changes no record, but needs a revision as the key of the entry.
    """
    return RecordsKept((), context.revision)


def _user(
    name: str, role: User.Role.ValueType, domains: Iterable[str], context: CommandContext
) -> User:
    since = stamp(context.at_ns)
    return User(name=name, role=role, domains=sorted(set(domains)), since=since, by=context.by)


def _is_repeat(old: User | None, new: User) -> bool:
    fields = ("role", "domains", "by", "emails", "groups", "subjects")
    return old is not None and all(getattr(old, each) == getattr(new, each) for each in fields)


def _mapped_twice(new: User, users: Iterable[User]) -> Refused | None:
    for other in (each for each in users if each.name != new.name):
        shared = {*new.emails} & {*other.emails} or {*new.groups} & {*other.groups}
        if shared := shared or {*new.subjects} & {*other.subjects}:
            message = f"{min(shared)} already signs in as user {other.name}: remove it there first"
            return Refused(Reason.RESOURCE_CONFLICT, message)
    return None


def _has_admin(users: Iterable[User]) -> bool:
    return any(user.role == User.ADMIN for user in users)


def _last_admin_rejection(name: str) -> Refused:
    message = f"{name} is the only admin: give another user the admin role first"
    return Refused(Reason.RESOURCE_CONFLICT, message)


KIND = RecordKind(
    name="user",
    message=User,
    key=lambda user: user.name,
    key_fields=("name",),
    commands={
        "save_user": CommandRule(USER, save),
        "remove_user": CommandRule(USER, remove),
        "port_forward": CommandRule(USER, audit_port_forward, deduplicated=False),
    },
)
