"""Rules for registry logins. Each host has one, and a new login replaces the old one.

Logins are not watched, so passwords never reach a watcher or an outcome.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core.decision import Decision, RecordRemoved, RecordsKept
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.record_kind import USER, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.registry_pb2 import RegistryLogin


def save(view: View, command: c.SaveLogin, context: CommandContext) -> Decision:
    login = RegistryLogin(host=command.host, user=command.user, by=context.by)
    set_stamp(login.since, context.at_ns)
    stored = c.StoredLogin(login=login, password=command.password)
    return RecordsKept((stored,), context.revision)


def remove(view: View, command: c.RemoveLogin, context: CommandContext) -> Decision:
    stored = view.login(command.host)
    if stored is None:
        return not_found("login for registry", command.host)
    return RecordRemoved(stored, context.revision)


KIND = RecordKind(
    name="login",
    message=c.StoredLogin,
    key=lambda stored: stored.login.host,
    key_fields=("host",),
    commands={"save_login": CommandRule(USER, save), "remove_login": CommandRule(USER, remove)},
)
