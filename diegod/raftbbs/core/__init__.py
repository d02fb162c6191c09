"""The pure core of the BBS: `apply` turns a view of the state and a command into a decision.

Every member applies the same commands in the same order and must reach the same state. So nothing
here reads a clock, uses randomness, or depends on anything but its arguments. A rejection is a
return value (`Refused`), not an exception. `kinds` lists the record kinds and their commands.
"""

from diegod.internal.v1.command_pb2 import Command
from diegod.models.errors import Reason
from diegod.raftbbs.core.apps.fencing import fenced
from diegod.raftbbs.core.databases.effects import with_databases
from diegod.raftbbs.core.databases.operations import outdated_step
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged
from diegod.raftbbs.core.guards import lock_held, speaking_cell
from diegod.raftbbs.core.keys import illegal_keys
from diegod.raftbbs.core.kinds import FROM_FORMAT, RULES
from diegod.raftbbs.core.record_kind import BRAIN, CELL, USER
from diegod.raftbbs.core.requests import answered_before
from diegod.raftbbs.core.view import CommandContext, View

__all__ = ["FROM_FORMAT", "RULES", "USER", "apply"]

#: The commands that a brain may send without holding the lock.
_WITHOUT_LOCK = ("acquire_lock", "release_lock")


def apply(view: View, command: Command, context: CommandContext) -> Decision:
    """Decide the effect of a command on the current state. Writes nothing."""
    kind = command.WhichOneof("command")
    if kind is None or kind not in RULES:
        return Refused(
            Reason.INVALID_REQUEST, "the command is empty, or this version does not support it"
        )
    rule = RULES[kind]
    role = rule.role
    if context.role != role and context.role not in rule.other_roles:
        return Refused(
            Reason.PERMISSION_DENIED,
            f"{context.by} cannot send {kind}: it requires the {role} role",
        )
    if kind in FROM_FORMAT and view.cluster_format() < FROM_FORMAT[kind]:
        return Refused(
            Reason.INVALID_REQUEST,
            f"{kind} requires cluster format {FROM_FORMAT[kind]}: upgrade every BBS member first",
        )
    if role == BRAIN and kind not in _WITHOUT_LOCK:
        name, token = command.lock_name, command.lock_token
        if refusal := lock_held(view.lock(name), name, token, context.by):
            return refusal
    if role == CELL and kind != "register_cell" and (refusal := speaking_cell(view, context)):
        return refusal
    step = command.database_step
    if step.operation_id and (refusal := outdated_step(view, step, context)):
        return refusal
    body = getattr(command, kind)
    if refusal := illegal_keys(kind, body):
        return refusal
    if (row := answered_before(view, kind, body, command)) is not None:
        return Unchanged(row)
    if command.app_lock_token:
        decision = fenced(view, rule, body, command.app_lock_token, context)
    else:
        decision = rule.decide(view, body, context)
    return with_databases(view, decision, context)
