"""Migrates the state of an earlier cluster format to the oldest one that this version can run.

This is the only code that knows those formats. It runs while no member uses the store, and in one
transaction. The result exists on one member only, so the other members must get a copy of it:

* A sole member migrates its store when it starts (`opening`).
* A restore, a recovery and a rebuild migrate it when they start a new epoch (`backup.new_epoch`).
* `diegod dev` gives all its members the same copy (`offline.dev_members`).

Log entries that the member had not applied yet then follow the current rules. A cluster that has
reached the format by rolling upgrades has made the same changes through its log.
"""

from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.models.settings.keys import PUBLISH_ALL
from diegod.models.settings.table import setting_key
from diegod.raftbbs.core.databases.effects import missing_records
from diegod.raftbbs.core.decision import Changed, changed, created
from diegod.raftbbs.core.lrps import virtual_addresses
from diegod.raftbbs.store import claims
from diegod.raftbbs.store.counters import read_counters, write_counters
from diegod.raftbbs.store.environment import WriteTransaction
from diegod.raftbbs.store.state import HISTORY_CHANGES, StateWriter
from diegod.raftbbs.store.tables import Tables
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Provenance, Setting

_BY, _CAUSE = "bbs/migration", "the store was migrated from an earlier release"
#: The formats that introduced the index of claimed names, and private ports and host names.
CLAIMS_FORMAT, _PRIVATE_FORMAT = 4, 5


def migrate(tables: Tables, transaction: WriteTransaction) -> None:
    """Bring the state to `OLDEST_FORMAT`. A state of that format or a later one is unchanged."""
    stored_format = read_counters(tables, transaction).cluster_format
    if stored_format >= OLDEST_FORMAT:
        return
    state = StateWriter(tables, transaction, HISTORY_CHANGES)
    if stored_format < CLAIMS_FORMAT:
        claims.build(tables, transaction)  # the other steps read and update this index
    _assign_virtual_ips(state)
    if stored_format < _PRIVATE_FORMAT:
        _keep_lrps_public(state)
    if databases := tuple(missing_records(state, state.now.at_ns)):
        state.write_records(databases, state.now.revision + 1)
    state.now.cluster_format = OLDEST_FORMAT
    write_counters(tables, transaction, state.now)


def _assign_virtual_ips(state: StateWriter) -> None:
    for row in [each for each in state.desired_lrps() if not each.virtual_address]:
        stored = state.lrp_definition(row.process_guid, row.definition_revision)
        row.ClearField("ports")
        row.ports.extend(LrpDefinition.FromString(stored or b"").ports)
        virtual_addresses.allot(state, row)
        _record(state, changed(row))


def _keep_lrps_public(state: StateWriter) -> None:
    """Retain the automatic host ports and host names that the existing LRPs rely on."""
    if state.has_lrps() and state.get(Setting, setting_key(PUBLISH_ALL)) is None:
        _record(state, created(Setting(key=PUBLISH_ALL, values=["true"])))


def _record(state: StateWriter, decision: Changed) -> None:
    provenance = Provenance(revision=state.now.revision + 1, by=_BY, cause=_CAUSE)
    state.record(decision.changes, provenance)
