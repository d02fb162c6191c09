"""Carries each row into a new epoch, which starts after a restore or a quorum recovery.

The restored state may be older than what the cluster acknowledged, so none of it is assumed to be
current. Each record kind declares what happens to its rows (`RecordKind.on_new_epoch`):

* An unfinished task may have run since, even if it is PENDING here. It fails with an unknown
  outcome and never runs again. A RESOLVING task returns to COMPLETED for another client to resolve.
* An unfinished task array fails in the same way, and creates no more elements.
* A schedule continues from now, because it is unknown which slots were fired or retried since.
* A cell is MISSING until it registers, which it does within a second or two of reaching the BBS.
* The BBS itself holds every lock and renews none, so each is free after one lease TTL. That gives
  cells time to register and report their containers before a brain decides anything.
* A domain must be marked fresh again. Its row is dropped unless it has a quota, rules, host
  names, isolation or jobs.
* Desired LRPs with their waiting versions, instances, volumes and settings are retained.
* If all machines were lost, the directories of volumes await a refill from their backups.
* An app is unlocked, because its holder may have seen releases that are now lost.
* A credential is valid only in the epoch of its creation, because it may have been revoked since.
* A rollout or a drain that is in progress gets its full time again.

Every row gets a revision of the new epoch, so a client that compares revisions sees it as changed.
Reading and writing the rows belongs in `raftbbs.backup.new_epoch`.
"""

from typing import TypeVar

from diegod.raftbbs.core.decision import Row
from diegod.raftbbs.core.kinds import KIND_OF
from diegod.raftbbs.core.record_kind import Carried
from diegod.raftbbs.core.view import Opening

R = TypeVar("R", bound=Row)


def carried_over(row: R, opening: Opening, revision: int) -> R | None:
    """Update a row in place for the new epoch and return it, or return None to drop it."""
    update = KIND_OF[type(row)].on_new_epoch
    carried = update(row, opening, revision) if update else Carried.UNCHANGED
    if carried is Carried.DROPPED:
        return None
    row.provenance.revision = revision
    if carried is Carried.CHANGED:
        row.provenance.by, row.provenance.cause = opening.by, opening.cause
        row.provenance.request_id = ""
    return row
