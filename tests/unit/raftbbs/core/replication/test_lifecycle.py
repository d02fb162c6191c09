"""Set-aside data, removal, backups, refills, and restores of the BBS."""

from diegod.internal.v1.command_pb2 import StoredDeletedData
from diegod.raftbbs.core.epochs import carried_over
from diegod.raftbbs.core.view import Opening
from tests.unit.raftbbs.core.replication.replicated_volume import (
    CONFLICT,
    NOT_FOUND,
    ReplicatedVolume,
    accepted,
)


def listed(data) -> dict[str, tuple[str, bool]]:
    return {each.id: (each.cell_id, each.discarding) for each in data.volume.set_aside}


def test_a_cell_changes_only_its_own_set_aside_data(data):
    data.set_aside("c2", "a")
    data.set_aside("c3", "a", "b")
    assert listed(data) == {"a": ("c2", False), "b": ("c3", False)}
    data.set_aside("c3")
    assert listed(data) == {"a": ("c2", False)}


def test_a_delayed_report_does_not_hide_set_aside_data(data):
    revision = data.volume.provenance.revision
    data.set_aside("c2", "a")
    assert data.set_aside("c2", row_revision=revision).reason == CONFLICT


def test_discarded_data_is_listed_until_its_cell_has_deleted_it(data):
    data.set_aside("c2", "a", "b")
    assert data.as_user("discard_set_aside", id="c").reason == NOT_FOUND
    data.as_user("discard_set_aside", id="b")
    assert data.as_user("discard_set_aside", id="b").unchanged
    data.set_aside("c2", "a", "b")
    assert listed(data) == {"a": ("c2", False), "b": ("c2", True)}
    data.set_aside("c2", "a")
    assert listed(data) == {"a": ("c2", False)}


def test_a_removal_sets_the_copy_of_each_present_cell_aside(plain):
    plain.replicate("c2", "c3")
    plain.set_aside("c4", "on-c4")
    plain.expire("c3")
    accepted(plain.as_user("remove_volume"))
    (stored,) = plain.board.state().scan(StoredDeletedData)
    assert [each.cell_id for each in stored.data.copies] == ["c1", "c2", "c4"]
    accepted(plain.as_user("undelete_volume", id=stored.data.id, domain="default"))
    assert (plain.replicas["c2"], len(plain.volume.set_aside)) == ("CURRENT", 1)


def test_a_final_removal_waits_for_each_present_cell_with_data(tmp_path):
    plain = ReplicatedVolume(tmp_path, disposable=True)
    plain.replicate("c2", "c3")
    for cell_id in ("c1", "c2", "c4"):
        plain.set_aside(cell_id, f"on-{cell_id}")
    plain.expire("c3")
    accepted(plain.as_user("remove_volume"))
    assert plain.as_user("remove_volume").unchanged
    assert plain.update(replicas=2).reason == plain.plan("MOVE", "c2").reason == NOT_FOUND
    for cell_id in ("c1", "c2", "c4"):
        accepted(plain.as_cell(cell_id, "drop_volume_folder", folder_id="f1"))
    assert plain.volume is None


def test_a_backup_of_an_earlier_generation_is_rejected(data):
    for generation, target in ((1, "c2"), (2, "c1")):
        data.move(target)
        data.report("QUIESCE")
        accepted(data.report("HAND_OVER", snapshot={"generation": generation}))
    backup = {"folder_id": "f1", "backup": {"attempted_at": {"seconds": 1}}}
    assert data.as_cell("c1", "report_volume_backup", generation=1, **backup).reason == CONFLICT
    accepted(data.as_cell("c1", "report_volume_backup", generation=3, **backup))


def test_a_refilled_directory_is_converted_to_a_later_generation(data):
    data.start_failover()
    data.offer("c2")
    move = accepted(data.as_user("recover_volume", refill={"cell_id": "c3"})).revision
    assert data.plan("PROMOTE", "c2").reason == CONFLICT
    accepted(data.as_cell("c3", "report_refill", folder_id="f2", move=move))
    assert (data.replicas, data.state.active) == ({}, False)
    assert data.mount("c3").reason == data.report("ACTIVATE", generation=1).reason == CONFLICT
    accepted(data.report("ACTIVATE", generation=2))
    accepted(data.mount("c3"))


def test_a_restored_record_has_no_offers_and_needs_confirmation(data):
    data.start_failover()
    data.offer("c2")
    data.restore_bbs()
    assert not data.state.HasField("failover")
    assert not data.state.replicas[0].HasField("offer")
    assert data.mount("c1").reason == data.report("LOST").reason == CONFLICT
    lock = data.board.state().lock("brain")
    accepted(data.board.say("bbs/m1", expire_lock={"name": "brain", "token": lock.token}))
    data.board.with_brain()
    assert data.plan("REMOVE_REPLICA", "c2").reason == CONFLICT
    accepted(data.plan("CONFIRM"))
    accepted(data.mount("c1"))


def test_the_latest_generation_claims_a_restored_record(data):
    assert data.report("CLAIM", "c3", generation=3).reason == CONFLICT
    data.restore_bbs()
    assert data.report("CLAIM", "c2", generation=1).reason == CONFLICT
    accepted(data.report("CLAIM", "c1", generation=1))
    assert data.replicas == {}
    accepted(data.report("CLAIM", "c3", generation=3, replicas=[{"cell_id": "c4"}]))
    assert data.report("CLAIM", "c2", generation=2).reason == CONFLICT
    assert (data.folder.cell_id, data.replicas) == ("c3", {"c4": "LAGGING"})


def test_a_rebuild_forgets_the_copies_on_the_lost_machines(data):
    data.set_aside("c3", "a")
    volume = carried_over(data.volume, Opening(2, "bbs/m9", "restored", 0, True), 99)
    assert volume.folders[0].HasField("refill")
    assert [*volume.folders[0].replication.replicas, *volume.set_aside] == []
