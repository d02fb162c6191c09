"""Maintains an LRP's version history when a rollout starts, finishes or fails.

Each apply, restart and rollback adds a version. Two versions with the same definition revision have
the same definition. The entries are stored separately from the row (`store.versions`): a rule
returns the new and changed ones together with the row.
"""

from collections.abc import Sequence
from typing import Literal, TypeAlias

from diegod.models.network.moved_routes import apply_moves, carry_moves
from diegod.models.network.route_options import keep_protection
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp, LrpVersion, Rollout

_Field: TypeAlias = Literal[
    "needs",
    "crash_policy",
    "mode",
    "update",
    "depends_on",
    "ports",
    "routes",
    "aliases",
    "networks",
    "automatic_hostname",
    "dns_mode",
]

#: The fields that a row copies from its definition. The number of instances belongs to the row.
_FROM_DEFINITION: tuple[_Field, ...] = (
    "needs",
    "crash_policy",
    "mode",
    "update",
    "depends_on",
    "ports",
    "routes",
    "aliases",
    "networks",
    "automatic_hostname",
    "dns_mode",
)


def history(view: View, desired: DesiredLrp) -> list[LrpVersion]:
    """Return the versions, oldest first.

    A definition that predates version history becomes the first version, and counts as stable.
    """
    kept = view.lrp_versions(desired.process_guid)
    if kept or desired.version:
        return list(kept)
    first = LrpVersion(
        version=1,
        definition_revision=desired.definition_revision,
        outcome=LrpVersion.STABLE,
        scheduling=scheduling_fields(desired),
    )
    first.at.CopyFrom(desired.created_at)
    return [first]


def next_version(
    desired: DesiredLrp, past: Sequence[LrpVersion], context: CommandContext, copy_of: int = 0
) -> tuple[LrpVersion, ...]:
    """Start a version with the definition that `desired` now has. Return the entries to write."""
    ended = [each for each in past if each.outcome == LrpVersion.CURRENT]
    for each in ended:
        each.outcome = LrpVersion.SUPERSEDED
    # The entry that `history` synthesized must also be written.
    is_first_record = desired.version == 0
    desired.version = (past[-1].version if past else 0) + 1
    return (*(past if is_first_record else ended), _new_version_entry(desired, context, copy_of))


def updated_current_version(view: View, desired: DesiredLrp) -> tuple[LrpVersion, ...]:
    """Return the current version's entry, updated with the changes since its creation."""
    past = history(view, desired)
    for each in past:
        if each.version == desired.version:
            each.scheduling.CopyFrom(scheduling_fields(desired))
            return (each,)
    return ()


def _new_version_entry(desired: DesiredLrp, context: CommandContext, copy_of: int) -> LrpVersion:
    begun = LrpVersion(
        version=desired.version,
        definition_revision=desired.definition_revision,
        by=context.by,
        cause=context.cause,
        outcome=LrpVersion.CURRENT,
        copy_of=copy_of,
        scheduling=scheduling_fields(desired),
    )
    set_stamp(begun.at, context.at_ns)
    return begun


def go_back(desired: DesiredLrp, target: LrpVersion) -> None:
    """Restore a version's definition, and the fields derived from it, in `desired`.

    Moved routes stay where they are, and protected routes stay protected.
    """
    present = DesiredLrp()
    present.CopyFrom(desired)
    desired.definition_revision = target.definition_revision
    for field in _FROM_DEFINITION:
        desired.ClearField(field)
    desired.MergeFrom(target.scheduling)
    if desired.mode == LrpDefinition.GLOBAL:
        desired.ClearField("autoscale")
    apply_moves(present, desired)
    ports = [each.container_port for each in desired.ports]
    keep_protection(desired.routes, present.routes, ports)
    carry_moves(present, desired)


def scheduling_fields(desired: DesiredLrp) -> DesiredLrp:
    kept = DesiredLrp()
    kept.CopyFrom(desired)
    for field in kept.DESCRIPTOR.fields_by_name:
        if field not in _FROM_DEFINITION:
            kept.ClearField(field)  # type: ignore[arg-type]
    return kept


def version_of(past: Sequence[LrpVersion], definition_revision: int) -> LrpVersion | None:
    """Return the latest version with this definition, or None if none is retained."""
    found = [each for each in past if each.definition_revision == definition_revision]
    return found[-1] if found else None


def stable_before(desired: DesiredLrp) -> int:
    """Return the definition revision that an update can roll back to, or 0."""
    if desired.rollout.state == Rollout.DONE:
        return desired.definition_revision
    return desired.rollout.stable_definition_revision


def begin_rollout(
    desired: DesiredLrp, stable: int, context: CommandContext, abandoned: int = 0
) -> None:
    """Start a rollout.

    `abandoned`: the result of `revision_with_share` before the row changed. The rollout ends the
    share of those canaries.
    """
    desired.rollout.Clear()
    if abandoned != desired.definition_revision:
        desired.rollout.abandoned_canary_revision = abandoned
    desired.rollout.state = Rollout.ROLLING
    set_stamp(desired.rollout.began_at, context.at_ns)
    desired.rollout.stable_definition_revision = stable


def with_outcome(
    past: Sequence[LrpVersion],
    desired: DesiredLrp,
    outcome: LrpVersion.Outcome.ValueType,
    reason: str = "",
) -> tuple[LrpVersion, ...]:
    """Return the current version's entry, with its outcome set."""
    for each in past:
        if each.version == desired.version:
            each.outcome, each.reason = outcome, reason
            return (each,)
    return ()
