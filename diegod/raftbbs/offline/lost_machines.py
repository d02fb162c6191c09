"""Removes all machines from an offline store, because the cluster is rebuilt without them.

Their names, addresses and subnets become free, and their certificates and join tokens are revoked.
Grants remain, for new machines with the same names. A new epoch must follow.
"""

from collections.abc import Iterable

from diegod.models.timestamps import stamp
from diegod.raftbbs.core.decision import Record, Row, RowChange
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.state import StateWriter
from diegod.v1.machine_pb2 import RemovedMachine
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, NetworkNode, Provenance


def remove_machines(
    state: StateWriter, member_ids: Iterable[str], by: str, at_ns: int
) -> list[str]:
    """Return the names of the machines."""
    cells, routers, tokens = [*state.scan(Cell)], [*state.routers()], [*state.tokens()]
    members = [each.member_id for each in state.members().members] or member_ids
    names = {*members, *(each.cell_id for each in cells), *(each.node_id for each in routers)}
    instances = (row for _, row in state.tables.actual_lrps.scan(state.transaction, b""))
    rows: list[Row] = [*filter(_is_placed, instances), *state.scan(NetworkNode), *cells]
    for row in rows:
        provenance = Provenance(revision=state.now.revision + 1, by=by, cause=RESTORED)
        state.record([RowChange(Change.REMOVED, row)], provenance)
    records: list[Record] = [*routers, *tokens]
    for record in records:
        state.remove_record(record, state.now.revision)
    images = state.imported_images()
    for image in images:
        del image.cell_ids[:]
    joined = names.union(*(each.token.node_ids for each in tokens))
    revoked = [RemovedMachine(node_id=name, since=stamp(at_ns), by=by) for name in joined]
    state.keep_records([*images, *revoked], state.now.revision)
    return sorted(names)


def _is_placed(instance: ActualLrp) -> bool:
    """An instance that has finished remains, so that it does not run again."""
    return instance.state != ActualLrp.CRASHED and bool(instance.cell_id or instance.placed_cell_id)
