"""Checks that many rules share. Each returns a rejection, or None if the rule can continue."""

from diegod.models.definitions import backend_choice, features, host_access
from diegod.models.errors import Reason
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Cell, Lock, PlacementNeeds


def not_found(kind: str, guid: str) -> Refused:
    return Refused(Reason.RESOURCE_NOT_FOUND, f'{kind} "{guid}" not found')


def on_another_cell(what: str, cell_id: str) -> Refused:
    """Reject a cell's command about a task or an instance that it does not have."""
    where = f"is on {cell_id}, not on this cell" if cell_id else "is not on any cell"
    return Refused(Reason.RUNNING_ON_DIFFERENT_CELL, f"{what} {where}")


def stale_row(kind: str, guid: str, seen: int, is_now: int) -> Refused | None:
    """Reject a repair that was based on an older version of the row."""
    if seen == is_now:
        return None
    return Refused(
        Reason.RESOURCE_CONFLICT,
        f"{kind} {guid} has changed: it is at revision {is_now}, not {seen}",
    )


def speaking_cell(view: View, context: CommandContext) -> Refused | None:
    """Reject a cell's command unless it comes from the cell's current registration."""
    cell = view.cell(context.caller_id)
    if cell is None or cell.state != Cell.PRESENT:
        return Refused(Reason.CELL_MISSING, f"cell {context.caller_id} is not registered")
    if cell.incarnation != context.cell_incarnation:
        return Refused(
            Reason.STALE_INCARNATION,
            f"cell {cell.cell_id} has registered again: its incarnation is {cell.incarnation}, "
            f"not {context.cell_incarnation}",
        )
    return None


def placeable_cell(view: View, cell_id: str, incarnation: int) -> Refused | None:
    """Reject a placement on a cell that is missing, cordoned, or has registered again since."""
    cell = view.cell(cell_id)
    if cell is None or cell.state != Cell.PRESENT:
        return Refused(Reason.CELL_MISSING, f"cell {cell_id} is missing")
    if cell.incarnation != incarnation:
        return Refused(
            Reason.STALE_INCARNATION, f"cell {cell_id} has registered again since the placement"
        )
    if cell.cordoned:
        return Refused(Reason.RESOURCE_CONFLICT, f"cell {cell_id} is cordoned")
    return None


def unsuitable_cell(view: View, cell_id: str, needs: PlacementNeeds, domain: str) -> Refused | None:
    """Reject a cell that lacks the required features, backend or host access.

    The brain also checks this, but its view can be out of date.
    """
    needed = features.needed_for_placement(needs, view.domain(domain))
    if not (needed or needs.restricted_domain):
        return None
    cell = view.cell(cell_id) or Cell()
    provider, backend = needs.rootfs_provider, needs.backend
    why = (
        features.missing_features_reason(features.cell_features(cell), needed)
        or (backend and backend_choice.obstacle(cell, backend, provider, needs.backend_options))
        or host_access.denial_reason(cell, provider, backend, host_access.access_of(needs))
    )
    if not why:
        return None
    return Refused(Reason.RESOURCE_CONFLICT, f"cell {cell_id} {why}")


def lock_held(lock: Lock | None, name: str, token: int, by: str) -> Refused | None:
    if lock is not None and lock.owner == by and lock.token == token:
        return None
    holder = f"{lock.owner} holds it" if lock is not None and lock.owner else "it is free"
    message = f'lock "{name}" is not held by {by} with token {token}: {holder}'
    return Refused(Reason.LOCK_COLLISION, message)
