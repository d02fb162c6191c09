"""Derives the deadlines in the status of an LRP and its instances from the update policy."""

from diegod.models.timestamps import seconds
from diegod.models.validation.defaults import value_of
from diegod.status.facts import RecordStatus, StatusFacts, at_rest, by_brain, in_next_pass
from diegod.status.images import fetching
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp


def by_rollout(
    lrp: DesiredLrp, facts: StatusFacts, reason: str, now: float, *, held: bool = False
) -> RecordStatus:
    """What waits for a rollout, which fails unless one more instance becomes healthy in time. The
    time in which an image is being fetched does not count."""
    rows = facts.instances or ()
    for row in rows:
        cell_id = row.cell_id or row.placed_cell_id
        is_new = row.definition_revision == lrp.definition_revision
        if is_new and (pull := fetching(facts.cells.get(cell_id), row)):
            return at_rest(f"{reason}; {cell_id} {pull}")
    limit_ms = value_of(lrp.update, "progress_deadline_ms")
    if not limit_ms:
        return in_next_pass(facts, reason, now, held=held)
    healthy = [seconds(row.since) for row in rows if is_new_and_runs(row, lrp)]
    deadline = facts.deadline(max([seconds(lrp.rollout.began_at), *healthy]), limit_ms / 1000)
    return by_brain(facts, reason, deadline, now, held=held)


def is_new_and_runs(row: ActualLrp, lrp: DesiredLrp) -> bool:
    return (
        (row.state == ActualLrp.RUNNING or row.finished)
        and row.presence == ActualLrp.ORDINARY
        and row.definition_revision == lrp.definition_revision
    )
