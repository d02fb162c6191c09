"""The record of the BBS members that have set `[network] isolate_domains`.

Isolation is the default while the record lists any member. It is replicated, so all members send
the same policy, whichever of them leads.
"""

from collections.abc import Collection

from diegod.internal.v1 import command_pb2 as c
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.core.decision import Changed, Decision, RecordsKept, changed, created
from diegod.raftbbs.core.record_kind import BBS, CommandRule, RecordKind
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Domain

_KEY = "default"


def isolating_members(view: View) -> list[str]:
    record = view.get(c.StoredIsolationDefault, _KEY)
    return [] if record is None else list(record.member_ids)


def after_report(
    listed: Collection[str], member_id: str, report: c.SetIsolationDefault
) -> list[str]:
    """Return the members that are listed after one member has reported its setting.

    A former member stays listed until a current one sets the key to true or false. Otherwise
    removing a member, or restoring a backup on another machine, would open every domain.
    """
    members = set(listed) - {member_id}
    if report.HasField("isolate_domains"):
        members.intersection_update(report.member_ids)
    if report.isolate_domains:
        members.add(member_id)
    return sorted(members)


def set_default(view: View, command: c.SetIsolationDefault, context: CommandContext) -> Decision:
    """Record a member's setting. The member's ID comes from its certificate."""
    before = isolating_members(view)
    record = c.StoredIsolationDefault(member_ids=after_report(before, context.caller_id, command))
    if bool(before) == bool(record.member_ids):
        return RecordsKept((record,), context.revision)
    # Watchers do not receive this record. A change to a domain makes them read the policy again.
    row = view.domain(DEFAULT_DOMAIN)
    notification = created(Domain(domain=DEFAULT_DOMAIN)) if row is None else changed(row)
    return Changed(notification.changes, (record,))


KIND = RecordKind(
    name="isolation_default",
    message=c.StoredIsolationDefault,
    key=lambda record: _KEY,
    key_fields=(),
    commands={"set_isolation_default": CommandRule(BBS, set_default)},
)
