"""Rolling updates: replaces outdated instances, as fast as the new instances become healthy.

Diego leaves rolling updates to its clients. Instances that are not serving are replaced
immediately, so a working definition can replace one that cannot start. The update policy limits how
many serving instances are replaced at a time. Each new instance that is not healthy yet counts
against that limit, so a broken update stops automatically. Ready instances are replaced only after
all standbys.
"""

from heapq import nlargest

from diegod.scheduler.core.lrps.actions import retirement
from diegod.scheduler.core.lrps.process import ProcessInstances, Slot
from diegod.scheduler.core.steps import Steps, in_chunks
from diegod.v1.record_pb2 import ActualLrp, Rollout

_REPLACED = "its definition has been replaced"


def replace_idle_outdated(process: ProcessInstances, slot: Slot) -> None:
    row = slot.ordinary
    if row is None or slot.returning or not process.is_old(row) or process.is_lost(row):
        return
    if process.is_removable_now(row):
        steps = [retirement(row, "its definition was replaced before it ran")]
        if process.may_create(slot):
            steps.append(process.creation(slot, _REPLACED))
        process.unless_held(row, *steps)
    elif row.state == ActualLrp.CLAIMED:
        process.end(row, "its definition was replaced before it ran")
    elif _is_dispensable(process, slot, row) and not process.is_healthy(row):
        process.end(row, "its definition was replaced before it was healthy")


def start_replacements(process: ProcessInstances) -> Steps[None]:
    """Start replacing as many old instances as the update policy allows.

    Unavailable instances are replaced first, because they serve no traffic. The others are replaced
    from the highest index down, because instance 0 often has a special role.
    """
    if not process.is_rolling:
        return
    if process.rules.recreates:
        yield from _end_all_old(process)
        return
    yield from process.compute_tally()
    old = yield from _serving_old(process)
    if not old:
        return
    allowance = min((yield from _free_in_flight(process)), _canaries_left(process, len(old)))
    if allowance <= 0:
        return
    if process.desired.update.allow_standbys:
        old = yield from _standbys_first(process, old)
    spare = yield from _unavailable_budget(process)
    turns: list[tuple[bool, int, int]] = []
    for numbered in in_chunks(enumerate(old)):
        yield
        turns += ((not process.is_available(row), row.index, -at) for at, row in numbered)
    first = nlargest(allowance + len(process.slots), turns)
    for chunk in in_chunks(old[-at] for _, _, at in first):
        yield
        for row in chunk:
            reduces_availability = process.is_available(row) and not process.rules.starts_first
            if (
                allowance > 0
                and not (reduces_availability and spare <= 0)
                and _replace(process, row)
            ):
                allowance -= 1
                spare -= reduces_availability


def is_canary_phase(process: ProcessInstances) -> bool:
    """Return whether the rollout creates only canaries until a user promotes them."""
    rollout = process.desired.rollout
    if rollout.state not in (Rollout.ROLLING, Rollout.CANARIES) or rollout.rolled_back:
        return False
    is_rollback = rollout.stable_definition_revision == process.desired.definition_revision
    return process.rules.canaries > 0 and not rollout.promoted and not is_rollback


def _replace(process: ProcessInstances, row: ActualLrp) -> bool:
    if not process.rules.starts_first:
        return process.end(row, _REPLACED)
    slot = process.slots.get(row.index) or Slot(row.index, ordinary=row)
    return process.start_evacuation(slot, row, _REPLACED)


def _end_all_old(process: ProcessInstances) -> Steps[None]:
    """Stop all old instances, except SUSPECT instances, which are on missing cells.

    It is unknown whether a SUSPECT instance still runs. Such an instance is stopped when its
    replacement runs or its cell returns.
    """
    in_order = sorted(process.rows(), key=lambda row: (row.index, row.instance_guid))
    for chunk in in_chunks(in_order):
        yield
        for row in chunk:
            if row.presence == ActualLrp.SUSPECT or process.is_removable_now(row):
                continue
            if process.is_old(row):
                process.end(row, f"{_REPLACED}, and all old instances stop before new ones start")


def _serving_old(process: ProcessInstances) -> Steps[list[ActualLrp]]:
    """Return the old instances that are serving and are not being replaced yet."""
    old: list[ActualLrp] = []
    for slots in in_chunks(process.open_slots()):
        yield
        old += (
            slot.ordinary
            for slot in slots
            if slot.ordinary is not None
            and process.has_only_ordinary(slot)
            and process.is_old(slot.ordinary)
            and process.serves(slot.ordinary)
        )
    return [*old, *process.tally.old]


def _standbys_first(process: ProcessInstances, old: list[ActualLrp]) -> Steps[list[ActualLrp]]:
    """Return the instances in `old` that may be replaced now. Standbys are replaced first.

    Ready instances wait until every other replacement is complete, even if `max_in_flight` allows
    more. So a healthy standby of the new version can take over, and one failover is enough.
    """
    unready: list[ActualLrp] = []
    for rows in in_chunks(old):
        yield
        unready += (row for row in rows if not row.routable)
    if unready:
        return unready
    for slots in in_chunks(process.open_slots()):
        yield
        waiting = (slot.ordinary for slot in slots)
        if any(row and process.is_old(row) and not row.routable for row in waiting):
            return []  # a standby that waits until the instance that it replaced is gone
    is_idle = (yield from _free_in_flight(process)) == process.rules.max_in_flight
    return old if is_idle else []


def _free_in_flight(process: ProcessInstances) -> Steps[int]:
    """Return how many more replacements can start within `max_in_flight`."""
    unfinished = process.tally.unfinished
    for rows in in_chunks(process.tally.old):
        yield
        unfinished += sum(not process.serves(row) for row in rows)
    for slots in in_chunks(process.open_slots()):
        yield
        unfinished += sum(not _is_done(process, slot.ordinary) for slot in slots)
    return process.rules.max_in_flight - unfinished - process.new_evacuations


def _is_done(process: ProcessInstances, row: ActualLrp | None) -> bool:
    if row is not None and process.is_old(row):
        return process.serves(row)
    return process.is_healthy(row)


def _unavailable_budget(process: ProcessInstances) -> Steps[int]:
    """Return how many available instances may stop before their replacements run.

    A new instance counts as available once it is healthy, and an old one while it gets traffic.
    """
    unavailable = process.tally.unfinished
    for rows in in_chunks(process.tally.old):
        yield
        unavailable += sum(not process.is_available(row) for row in rows)
    for slots in in_chunks(process.open_slots()):
        yield
        unavailable += sum(_is_slot_unavailable(process, slot) for slot in slots)
    return process.rules.max_unavailable - unavailable - process.new_evacuations


def _is_slot_unavailable(process: ProcessInstances, slot: Slot) -> bool:
    row = slot.ordinary
    is_old = row is not None and process.is_old(row)
    is_there = process.is_available(row) if is_old else process.is_healthy(row)
    return not is_there and not _has_available_predecessor(process, slot)


def _canaries_left(process: ProcessInstances, old_count: int) -> int:
    if not is_canary_phase(process):
        return old_count
    places = process.tally.count + sum(1 for _ in process.open_slots())
    return process.rules.canaries - (places - old_count)


def _has_available_predecessor(process: ProcessInstances, slot: Slot) -> bool:
    return any(process.is_available(row) for row in slot.evacuating)


def _is_dispensable(process: ProcessInstances, slot: Slot, row: ActualLrp) -> bool:
    """Return whether `row` is not needed, because the evacuating instance that it was meant to
    replace still serves at least as well.
    """
    if _has_available_predecessor(process, slot):
        return True
    return not process.is_available(row) and any(map(process.serves, slot.evacuating))
