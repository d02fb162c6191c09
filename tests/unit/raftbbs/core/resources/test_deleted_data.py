"""Removed and replaced data is set aside for a week, and only a purge lets a cell delete it."""

import pytest

from diegod.database_tools.layout import REPOSITORY_KEY, RESTORING_KEY
from diegod.engines.postgres import POSTGRES
from diegod.internal.v1.command_pb2 import StoredDeletedData
from diegod.models.definitions.deleted_data import RETAINED_S
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.v1.volume_pb2 import DeletedData
from tests.unit.raftbbs.core.databases.stored_shop import REMOVE, VOLUME, StoredShop, rootfs
from tests.unit.raftbbs.core.replica_board import ReplicaBoard
from tests.unit.raftbbs.core.resources.test_volume_refills import directory, recover, report
from tests.unit.raftbbs.core.resources.test_volumes import create, lose, remove, use

CONFLICT, NOT_FOUND = "ResourceConflict", "ResourceNotFound"


def with_data(path, cluster_format=8, **fields):
    board = ReplicaBoard.open(path, cluster_format=cluster_format)
    board.with_brain().with_cell("c1").with_cell("c2")
    create(board, **fields)
    use(board, folder="old")
    return board


@pytest.fixture
def board(tmp_path):
    return with_data(tmp_path)


def stored(board):
    return sorted(board.state().scan(StoredDeletedData), key=lambda each: each.data.id)


def last(board):
    return stored(board)[-1].data


def about(board, by, command, data=None, **fields):
    data = data or last(board)
    return board.say(by, **{command: {"name": data.volume.name, "id": data.id, **fields}})


def undelete(board, data=None, domain="default", **fields):
    return about(board, "user/ann", "undelete_volume", data, domain=domain, **fields)


def expire(board):
    return about(board, "bbs/m1", "expire_deleted_data").reason


def replace(board, folder_id):
    recover(board, replace=True)
    assert not report(board, "c1", folder_id=folder_id).reason


@pytest.mark.parametrize("accept_loss", [False, True])
def test_a_removed_volume_survives_a_new_one_with_its_name(board, accept_loss):
    before = board.state().volume("data")
    remove(board, accept_loss)
    first = last(board)
    assert create(board).volume.volume_id != before.volume_id
    use(board, folder="new")
    assert undelete(board).reason == "ResourceExists"
    remove(board)
    back = undelete(board, first).volume
    assert (back.volume_id, back.folders) == (before.volume_id, before.folders)
    assert [each.data.copies[0].folder_id for each in stored(board)] == ["new"]


def test_only_its_own_domain_undeletes_it(board):
    remove(board)
    assert undelete(board, domain="other").reason == NOT_FOUND


def test_an_existing_volume_cannot_become_disposable(board):
    assert not create(board, disposable=True).volume.disposable


@pytest.mark.parametrize("fields", [{"disposable": True}, {"cluster_format": 7}])
def test_scratch_data_and_an_old_format_set_nothing_aside(tmp_path, fields):
    board = with_data(tmp_path, **fields)
    replace(board, "new")
    assert (directory(board).copied_from, directory(board).refill.by) == ("old", "")
    remove(board)
    assert (stored(board), board.state().volume("data").removing) == ([], True)


def test_a_volume_that_was_never_used_leaves_no_record(board):
    create(board, name="unused")
    board.say("user/ann", remove_volume={"name": "unused"})
    assert stored(board) == []


def test_an_accepted_loss_can_be_undone_but_its_files_are_never_purged(board):
    lose(board, "c1")
    remove(board, accept_loss=True)
    assert not last(board).copies
    assert undelete(board).volume.folders[0].folder_id == "old"


def test_an_undelete_swaps_a_replaced_directory_with_the_current_one(board):
    replace(board, "new")
    assert (directory(board).copied_from, last(board).by) == ("", "user/ann")
    for current, other in (("old", "new"), ("new", "old")):
        assert not undelete(board).reason
        assert use(board).volume.folders[0].folder_id == current
        assert [each.data.copies[0].folder_id for each in stored(board)] == [other]


def test_a_replaced_directory_becomes_a_new_volume_but_never_enters_another_one(board):
    replace(board, "new")
    replaced = last(board)
    remove(board)
    create(board)
    use(board, folder="other")
    assert undelete(board, replaced).reason == CONFLICT
    copy = undelete(board, replaced, new_name="copy").volume
    assert (copy.folders[0].folder_id, copy.volume_id) == ("old", copy.provenance.revision)


def test_replaced_directories_follow_a_volume_to_its_new_name(board):
    replace(board, "new")
    remove(board)
    undelete(board, new_name="renamed")
    assert undelete(board).volume.name == "renamed"


def test_it_expires_after_a_week_and_not_earlier(board):
    remove(board)
    board.later(RETAINED_S - 1)
    assert expire(board) == CONFLICT
    board.later(1)
    assert not expire(board)
    assert undelete(board).reason == NOT_FOUND
    assert about(board, "cell/c2", "drop_deleted_copy", folder_id="old").reason == NOT_FOUND
    assert not about(board, "cell/c1", "drop_deleted_copy", folder_id="old").reason
    assert stored(board) == []


def test_the_record_waits_another_week_for_a_cell_that_is_gone(board):
    remove(board)
    board.later(RETAINED_S)
    assert (expire(board), expire(board)) == ("", CONFLICT)
    board.later(RETAINED_S)
    assert (expire(board), stored(board)) == ("", [])


def test_a_restored_store_starts_the_week_again(board):
    """The volume can have been undeleted and used since the backup."""
    remove(board)
    board.later(2 * RETAINED_S)
    identity = StoreIdentity("cluster", "prod", "m1", "s2", (Voter("m1", "", ""),), epoch=2)
    begin_epoch(board.environment, identity, RESTORED, board.at_ns, finish_log=False)
    assert (expire(board), expire(board)) == ("", CONFLICT)
    assert not undelete(board).reason


def test_a_full_disk_purges_only_its_own_copy(board):
    use(board, "c2", "second", index=1)
    remove(board)
    assert about(board, "cell/c2", "purge_deleted_data", folder_id="old").reason == NOT_FOUND
    about(board, "cell/c1", "purge_deleted_data", folder_id="old")
    assert (last(board).purged_by, undelete(board).reason) == ("cell/c1", CONFLICT)
    about(board, "cell/c1", "drop_deleted_copy", folder_id="old")
    assert [each.lost for each in undelete(board).volume.folders] == [True, False]


@pytest.fixture
def shop(tmp_path):
    return StoredShop(tmp_path)


def delete(shop):
    """Send the requests of a client of 0.6, which the controller also sends."""
    shop.attempt(**REMOVE)
    shop.do(remove_volume={"name": VOLUME})
    shop.do(remove_secret={"domain": "default", "name": "db_shop"})


def test_a_database_retains_its_options_and_its_secret_until_it_is_purged(shop):
    delete(shop.create(memory_mb=300))
    (deleted,) = stored(shop.board)
    database = deleted.data.database
    assert (deleted.data.kind, shop.record) == (DeletedData.DATABASE, None)
    assert (database.memory_mb, database.image.rootfs) == (300, rootfs(1))
    assert [*deleted.secret_values] == [POSTGRES.data_format]
    assert "db undelete shop" in undelete(shop.board, new_name="loose").message
    about(shop.board, "user/ann", "purge_deleted_data")
    assert not stored(shop.board)[0].secret_values


def test_a_full_disk_does_not_purge_the_key_of_an_archive(shop):
    shop.create().set_secret(REPOSITORY_KEY)
    delete(shop)
    about(shop.board, "cell/c1", "purge_deleted_data", folder_id="f")
    assert REPOSITORY_KEY in stored(shop.board)[0].secret_values


def test_an_unfinished_restore_is_scratch_data(shop):
    shop.set_secret(POSTGRES.data_format, RESTORING_KEY)
    shop.create_volume()
    shop.fill_volume()
    delete(shop)
    assert stored(shop.board) == []


def test_a_user_cannot_declare_a_database_an_unfinished_restore(shop):
    shop.create()
    for number in range(12):  # more than the retained versions
        shop.board.later(1)
        shop.set_secret(RESTORING_KEY, f"other{number}")
    delete(shop)
    assert last(shop.board).copies
