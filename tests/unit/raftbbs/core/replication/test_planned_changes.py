"""Moves, conversions and the options of a replicated volume."""

from tests.unit.raftbbs.core.replication.replicated_volume import CONFLICT, accepted
from tests.unit.raftbbs.core.resources.test_volume_refills import register
from tests.unit.raftbbs.core.resources.test_volumes import create

LAST = {"generation": 1, "sequence": 7}


def test_a_move_blocks_containers_only_for_its_last_step(data):
    data.move("c3")
    assert data.replicas == {"c2": "CURRENT", "c3": "COPYING"}
    assert data.plan("REMOVE_REPLICA", "c3").reason == CONFLICT
    accepted(data.mount("c1"))
    assert data.report("HAND_OVER", snapshot=LAST).reason == CONFLICT
    data.report("QUIESCE")
    assert data.mount("c1").reason == CONFLICT
    accepted(data.report("HAND_OVER", snapshot=LAST))
    assert (data.state.generation, data.replicas) == (2, {"c1": "CURRENT", "c2": "CURRENT"})
    assert not data.state.HasField("last_failover")
    accepted(data.mount("c3"))


def test_a_delayed_handover_does_not_finish_a_later_move(data):
    data.move("c2")
    revision = data.report("QUIESCE").revision
    data.move("c1")
    accepted(data.mount("c1"))
    assert data.report("QUIESCE").reason == CONFLICT
    data.move("c2")
    data.report("QUIESCE")
    assert data.report("HAND_OVER", snapshot=LAST, row_revision=revision).reason == CONFLICT


def test_a_handover_needs_the_current_generation_and_a_present_target(data):
    data.move("c2")
    data.report("QUIESCE")
    assert data.report("HAND_OVER", snapshot={"generation": 2}).reason == CONFLICT
    data.expire("c2")
    assert data.report("HAND_OVER", snapshot=LAST).reason == "CellMissing"
    data.report("ABORT", problem="no response")
    assert (data.folder.moving_to, data.folder.move_problem) == ("c2", "no response")
    accepted(data.mount("c1"))


def test_a_plain_copy_cannot_finish_the_move(data):
    copy = {"folder_id": "f2", "copied_from": "f1", "move": data.move("c2").revision}
    assert data.as_cell("c2", "take_volume_folder", **copy).reason == CONFLICT


def test_a_cell_without_a_pool_gets_no_copy(data):
    register(data.board, "c3")
    assert data.move("c3").reason == CONFLICT
    assert data.plan("ADD_REPLICA", "c3").reason == data.plan("MOVE", "c3").reason == CONFLICT
    assert create(data.board, name="other", cell_id="c3", replicas=2).reason == CONFLICT


def test_a_cell_has_at_most_one_copy(data):
    assert data.plan("ADD_REPLICA", "c1").unchanged
    assert data.plan("ADD_REPLICA", "c2").unchanged


def test_a_failed_conversion_waits_for_an_update(plain):
    plain.update(replicas=2)
    plain.report("QUIESCE")
    assert plain.mount("c1").reason == CONFLICT
    plain.report("ABORT", problem="the pool is full")
    accepted(plain.mount("c1"))
    assert plain.report("QUIESCE").reason == plain.plan("ADD_REPLICA", "c2").reason == CONFLICT
    plain.update()
    accepted(plain.report("QUIESCE"))


def test_a_cancelled_conversion_can_still_finish_once(plain):
    plain.update(replicas=2)
    plain.report("QUIESCE")
    plain.update(replicas=1)
    accepted(plain.mount("c1"))
    accepted(plain.report("ACTIVATE", generation=1))
    assert plain.report("ACTIVATE", generation=2).reason == CONFLICT


def test_a_maximum_loss_requires_replicas(plain):
    assert plain.update(max_loss_ms=60_000).reason == "InvalidRequest"
    assert plain.update(replicas=2).volume.max_loss_ms == 30_000
    plain.update(max_loss_ms=60_000)
    assert plain.update(replicas=3).volume.max_loss_ms == 60_000
    assert plain.update(replicas=3).unchanged


def test_a_volume_cannot_shrink_below_its_data(data):
    data.as_cell("c1", "use_volume", folder_id="f1", used_mb=5)
    assert data.update(size_mb=4).reason == CONFLICT
    assert data.update(size_mb=5).volume.size_mb == 5


def test_a_volume_with_a_driver_has_no_replicas(plain):
    assert create(plain.board, name="other", driver="nfs", replicas=2).reason == "InvalidRequest"


def test_creating_a_volume_again_compares_only_the_specified_options(data):
    assert create(data.board, cell_id="c1").unchanged
    assert create(data.board, cell_id="c1", replicas=2).unchanged
    assert create(data.board, cell_id="c1", replicas=3).reason == "ResourceExists"
