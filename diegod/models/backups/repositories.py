"""Decides when to check a backup repository and to test a restore, and describes damage."""

import re

from diegod.models.timestamps import NS_PER_S, seconds, set_stamp
from diegod.v1.backup_pb2 import RepositoryState

DAMAGED_IDS_MAX, CORRUPT_PACKS_MAX = 1000, 20
#: The budget of the automatic rehearsals: each directory up to this size, once in this period.
REHEARSAL_BYTES_MAX, REHEARSE_EVERY_S = 10 << 30, 7 * 86_400
#: How long `status` reports damage that no longer affects any backup.
DAMAGE_REPORTED_S = 7 * 86_400
_FULL_READ_EVERY_S = 86_400
_ID = re.compile(r"[0-9a-f]{8,64}")


def is_well_formed(state: RepositoryState) -> bool:
    """Return whether the backup ids and pack ids in `state` are valid and not too many.

    The ids need validation because they come from a cell and appear in alarms.
    """
    ids, packs = state.damaged_ids, state.corrupt_packs
    is_short = len(ids) <= DAMAGED_IDS_MAX and len(packs) <= CORRUPT_PACKS_MAX
    return is_short and all(map(_ID.fullmatch, (*ids, *packs)))


def is_check_due(state: RepositoryState, every_s: float, now: float) -> bool:
    """Return whether the repository must be checked now.

    The volumes of a domain share one repository but are backed up at different times, so one check
    serves several backups.
    """
    return state.needs_full_read or abs(now - seconds(state.checked_at)) >= every_s / 2


def mark_unrestorable(state: RepositoryState, backup_id: str) -> None:
    """Record a backup as damaged, until a later check of the repository finds it intact."""
    if backup_id and backup_id not in state.damaged_ids:
        state.damaged_ids[:] = [backup_id, *state.damaged_ids][:DAMAGED_IDS_MAX]


def note_failed_restore(state: RepositoryState, backup_id: str, now_ns: int) -> None:
    """Mark the backup as damaged, and request a full read of the repository at most once a day."""
    mark_unrestorable(state, backup_id)
    if abs(now_ns / NS_PER_S - seconds(state.damaged_at)) >= _FULL_READ_EVERY_S:
        state.needs_full_read = True
        set_stamp(state.damaged_at, now_ns)


def damage_text(state: RepositoryState) -> str:
    """Describe the repository damage that a check found just before a new backup was made."""
    found = "the repository was damaged"
    if state.corrupt_packs:
        return f"{found}, and could not be repaired: see diegod backup status"
    return (
        f"{found}, so earlier backups may be unusable. It is repaired, and the new one is complete"
    )
