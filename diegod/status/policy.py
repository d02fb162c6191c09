"""Derives the deadlines in the status of an LRP and its instances from the update policy."""

from diegod.models.lifecycle.dependencies import initial_dependencies
from diegod.models.timestamps import seconds
from diegod.models.validation.defaults import value_of
from diegod.status.facts import RecordStatus, StatusFacts, at_rest, by_brain, in_next_pass
from diegod.status.images import fetching
from diegod.v1.record_pb2 import WAITS_FOR_DEPENDENCY, ActualLrp, DesiredLrp


def by_rollout(
    lrp: DesiredLrp, facts: StatusFacts, reason: str, now: float, *, held: bool = False
) -> RecordStatus:
    """Return the status of a record that waits for a rollout, with the progress deadline.

    The timer does not run while an image is pulled, or a first version waits for its dependencies.
    """
    rows = facts.instances or ()
    has_dependencies = bool(initial_dependencies(lrp))
    for row in rows:
        is_unclaimed = row.state == ActualLrp.UNCLAIMED and not row.placed_cell_id
        if has_dependencies and is_unclaimed and row.placement_obstacle == WAITS_FOR_DEPENDENCY:
            return in_next_pass(facts, f"{reason}; {row.placement_error}", now, held=held)
        cell_id = row.cell_id or row.placed_cell_id
        is_new = row.definition_revision == lrp.definition_revision
        if is_new and (pull := fetching(facts.cells.get(cell_id), row)):
            return at_rest(f"{reason}; {cell_id} {pull}")
    limit_ms = value_of(lrp.update, "progress_deadline_ms")
    if not limit_ms:
        return in_next_pass(facts, reason, now, held=held)
    progress = [seconds(row.since) for row in rows if is_new_and_runs(row, lrp)]
    if has_dependencies:  # they were met before the first instance was claimed
        claims = (seconds(row.since) for row in rows if row.state != ActualLrp.UNCLAIMED)
        progress.append(min(claims, default=0.0))
    deadline = facts.deadline(max([seconds(lrp.rollout.began_at), *progress]), limit_ms / 1000)
    return by_brain(facts, reason, deadline, now, held=held)


def is_new_and_runs(row: ActualLrp, lrp: DesiredLrp) -> bool:
    return (
        (row.state == ActualLrp.RUNNING or row.finished)
        and row.presence == ActualLrp.ORDINARY
        and row.definition_revision == lrp.definition_revision
    )
