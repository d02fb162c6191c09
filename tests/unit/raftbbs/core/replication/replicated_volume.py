"""The commands for one replicated volume, on a real store with the cells c1 to c4."""

from pathlib import Path

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.features import CELL_FEATURES, REPLICATED_VOLUMES
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.v1.record_pb2 import (
    PromotionOffer,
    SetAsideData,
    Volume,
    VolumeFolder,
    VolumeReplica,
    VolumeReplication,
    VolumeSnapshot,
)
from tests.unit.raftbbs.core.replica_board import ReplicaBoard
from tests.unit.raftbbs.core.resources.test_volume_refills import as_cell, register
from tests.unit.raftbbs.core.resources.test_volumes import create, use

OF_REPLICATION = (
    *("update_volume", "accept_volume_loss", "discard_set_aside", "plan_replication"),
    *("report_primary", "offer_promotion", "report_set_aside"),
)
CONFLICT, NOT_FOUND = "ResourceConflict", "ResourceNotFound"
_CELLS = ("c1", "c2", "c3", "c4")


def accepted(outcome: c.Outcome) -> c.Outcome:
    assert not outcome.reason, outcome.message
    return outcome


class ReplicatedVolume:
    """A volume under test, which starts unreplicated with the directory `f1` on c1."""

    def __init__(self, path: Path, **fields: object) -> None:
        self.board = ReplicaBoard.open(path).with_brain()
        self.register(*_CELLS)
        accepted(create(self.board, cell_id="c1", **fields))
        accepted(use(self.board, folder="f1"))

    @property
    def volume(self) -> Volume:
        return self.board.state().volume("data")

    @property
    def folder(self) -> VolumeFolder:
        return self.volume.folders[0]

    @property
    def state(self) -> VolumeReplication:
        return self.folder.replication

    @property
    def replicas(self) -> dict[str, str]:
        return {each.cell_id: VolumeReplica.State.Name(each.state) for each in self.state.replicas}

    def replicate(self, *cell_ids: str) -> None:
        accepted(self.update(replicas=len(cell_ids) + 1))
        accepted(self.report("ACTIVATE", generation=1))
        for each in cell_ids:
            accepted(self.plan("ADD_REPLICA", each))
            accepted(self.report("REPLICAS", replicas=[{"cell_id": each, "state": "CURRENT"}]))

    def start_failover(self) -> int:
        self.expire(self.folder.cell_id)
        return accepted(self.plan("START_FAILOVER")).revision

    def restore_bbs(self) -> None:
        identity = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
        begin_epoch(self.board.environment, identity, RESTORED, 0, finish_log=False)
        self.board.lock_token = 0
        self.register(*_CELLS)

    def register(self, *cell_ids: str) -> None:
        for each in cell_ids:
            register(self.board, each, CELL_FEATURES | {REPLICATED_VOLUMES})

    def expire(self, cell_id: str) -> None:
        incarnation = self.board.state().cell(cell_id).incarnation
        expire = c.ExpireCell(cell_id=cell_id, incarnation=incarnation)
        accepted(self.board.say("bbs/m1", expire_cell=expire))

    def as_user(self, kind: str, **fields) -> c.Outcome:
        return self.board.say("user/ann", **{kind: {"name": "data", **fields}})

    def as_cell(self, cell_id: str, kind: str, **fields) -> c.Outcome:
        return as_cell(self.board, cell_id, **{kind: {"name": "data", **fields}})

    def update(self, **fields) -> c.Outcome:
        return self.as_user("update_volume", **fields)

    def move(self, cell_id: str) -> c.Outcome:
        return self.as_user("move_volume", cell_id=cell_id)

    def mount(self, cell_id: str) -> c.Outcome:
        return self.as_cell(cell_id, "use_volume", work_domain="default")

    def plan(self, step: str, cell_id: str = "", **fields) -> c.Outcome:
        fields = self._current(name="data", step=step, target_cell_id=cell_id, **fields)
        return self.board.say("brain/b1", plan_replication=fields)

    def report(self, step: str, cell_id: str = "", **fields) -> c.Outcome:
        fields = self._current(step=step, **fields)
        return self.as_cell(cell_id or self.folder.cell_id, "report_primary", **fields)

    def offer(
        self, cell_id: str, snapshot: tuple[int, int] = (1, 7), loss_ms: int = 0, attempt: int = 0
    ) -> c.Outcome:
        offered = VolumeSnapshot(generation=snapshot[0], sequence=snapshot[1])
        offer = PromotionOffer(snapshot=offered, loss_ms=loss_ms)
        attempt = attempt or self.state.failover.attempt
        return self.as_cell(cell_id, "offer_promotion", attempt=attempt, offer=offer)

    def set_aside(self, cell_id: str, *ids: str, **fields) -> c.Outcome:
        entries = [SetAsideData(id=each, folder_id="f1") for each in ids]
        return self.as_cell(cell_id, "report_set_aside", **self._current(entries=entries, **fields))

    def _current(self, **fields) -> dict:
        return {"row_revision": self.volume.provenance.revision, **fields}
