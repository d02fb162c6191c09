"""Decides when a repository is checked and a restore is rehearsed, and describes damage. Pure."""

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
    """Check the number and the form of the ids, which come from a cell and appear in alarms."""
    ids, packs = state.damaged_ids, state.corrupt_packs
    is_short = len(ids) <= DAMAGED_IDS_MAX and len(packs) <= CORRUPT_PACKS_MAX
    return is_short and all(map(_ID.fullmatch, (*ids, *packs)))


def is_check_due(state: RepositoryState, every_s: float, now: float) -> bool:
    """Return whether the repository must be checked now.

    The volumes of a domain are backed up at different times, and share the checks.
    """
    return state.needs_full_read or abs(now - seconds(state.checked_at)) >= every_s / 2


def mark_unrestorable(state: RepositoryState, backup_id: str) -> None:
    """Mark a backup as damaged. The next check removes the mark if it finds the backup intact."""
    if backup_id and backup_id not in state.damaged_ids:
        state.damaged_ids[:] = [backup_id, *state.damaged_ids][:DAMAGED_IDS_MAX]


def note_failed_restore(state: RepositoryState, backup_id: str, now_ns: int) -> None:
    """Mark the backup as damaged, and request a full read of the repository at most once a day."""
    mark_unrestorable(state, backup_id)
    if abs(now_ns / NS_PER_S - seconds(state.damaged_at)) >= _FULL_READ_EVERY_S:
        state.needs_full_read = True
        set_stamp(state.damaged_at, now_ns)


def damage_text(state: RepositoryState) -> str:
    """Describe damage that a check has just found, for the backup that followed it."""
    found = "the repository was damaged"
    if state.corrupt_packs:
        return f"{found}, and could not be repaired: see diegod backup status"
    return (
        f"{found}, so earlier backups may be unusable. It is repaired, and the new one is complete"
    )
