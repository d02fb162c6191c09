"""Rules for locks: one owner at a time, each with a token that is never reused.

When a lock's lease runs out, a compare-and-set on the token that the leader saw expires it.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.errors import Reason
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed, created
from diegod.raftbbs.core.guards import lock_held, not_found
from diegod.raftbbs.core.record_kind import BBS, BRAIN, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, Opening, View
from diegod.v1.record_pb2 import Lock

#: Keeps the row small, however many alerts fire at once.
ALERTS_MAX = 200


def collision(lock: Lock) -> Refused:
    return Refused(Reason.LOCK_COLLISION, f'lock "{lock.name}" is held by {lock.owner}')


def acquire_lock(view: View, command: c.AcquireLock, context: CommandContext) -> Decision:
    lock = view.lock(command.name)
    if lock is not None and lock.owner:
        return collision(lock)
    new = Lock(name=command.name, owner=context.by, token=context.revision)
    if command.HasField("brain"):
        new.brain.CopyFrom(command.brain)
    if lock is not None:
        new.alerts.extend(lock.alerts)  # the next brain must not send these alerts again
    return created(new) if lock is None else changed(new)


def expire_lock(view: View, command: c.ExpireLock, context: CommandContext) -> Decision:
    lock = view.lock(command.name)
    if lock is None:
        return not_found("lock", command.name)
    if lock.token != command.token or not lock.owner:
        return Refused(
            Reason.LOCK_COLLISION,
            f'lock "{lock.name}" was released or acquired again since its lease expired',
        )
    lock.owner = ""
    return changed(lock)


def release_lock(view: View, command: c.ReleaseLock, context: CommandContext) -> Decision:
    lock = view.lock(command.name)
    refusal = lock_held(lock, command.name, command.token, context.by)
    if lock is None or refusal:
        return refusal or not_found("lock", command.name)
    lock.owner = ""
    return changed(lock)


def tell_alerts(view: View, command: c.TellAlerts, context: CommandContext) -> Decision:
    """Store the sent alerts in the brain's lock, so that the next brain inherits them."""
    lock = view.lock(BRAIN_LOCK)
    if lock is None:
        return not_found("lock", BRAIN_LOCK)
    if len(command.alerts) > ALERTS_MAX:
        return Refused(Reason.INVALID_REQUEST, f"at most {ALERTS_MAX} alerts can be recorded")
    if list(lock.alerts) == list(command.alerts):
        return Unchanged(lock)
    del lock.alerts[:]
    lock.alerts.extend(command.alerts)
    return changed(lock)


def _on_new_epoch(lock: Lock, opening: Opening, revision: int) -> Carried:
    """Give the lock to the BBS until it expires, so that cells register before a brain acts."""
    lock.owner = opening.by
    lock.token = revision
    return Carried.CHANGED


KIND = RecordKind(
    name="lock",
    message=Lock,
    key=lambda lock: lock.name,
    key_fields=("name",),
    watched=True,
    on_new_epoch=_on_new_epoch,
    commands={
        "acquire_lock": CommandRule(
            BRAIN, acquire_lock, retry=lambda view, command: view.lock(command.name)
        ),
        "expire_lock": CommandRule(BBS, expire_lock),
        "release_lock": CommandRule(BRAIN, release_lock),
        "tell_alerts": CommandRule(BRAIN, tell_alerts),
    },
)
