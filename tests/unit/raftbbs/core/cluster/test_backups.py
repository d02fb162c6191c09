"""The record of off-site backups, and the alarm about the recovery file."""

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.backups.recovery_file import fingerprints_of
from diegod.models.errors import Reason
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.raftbbs.offsite.reporting import recovery_file_alarms
from diegod.v1.backup_pb2 import BackupDestination, BackupState, RecoveryData, StoreKey
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

KEY = StoreKey(name="first", key=b"one")


@pytest.fixture
def board(tmp_path):
    opened = ReplicaBoard.open(tmp_path)
    set_up(opened, address="/a", password="original")
    return opened


def set_up(board, **fields):
    command = c.SetUpBackups(destination=BackupDestination(**fields))
    assert not board.say("user/ann", set_up_backups=command).reason


def report(board, address):
    command = c.ReportBackup(address=address, state=BackupState(backup_id="1"), keys=[KEY])
    return board.say("bbs/m1", report_backup=command).reason


def test_the_password_never_changes(board):
    board.say("user/ann", turn_off_backups=c.TurnOffBackups())
    assert not stored_backups(board.state()).is_scheduled
    set_up(board, address="/b", password="other")
    stored = stored_backups(board.state())
    assert (stored.is_scheduled, stored.destination.password) == (True, "original")


def test_a_backup_applies_only_to_its_destination(board):
    assert not report(board, "/a")
    set_up(board, address="/b")
    assert report(board, "/a") == Reason.RESOURCE_CONFLICT
    assert not stored_backups(board.state()).state.backup_id


def test_new_keys_and_credentials_need_a_new_recovery_file(board):
    def alarms(*keys):
        return [each.what for each in recovery_file_alarms(stored_backups(board.state()), keys)]

    board.say("user/ann", export_recovery_file=c.ExportRecoveryFile(keys=[KEY, KEY]))
    assert "no recovery file" in alarms(KEY)[0]
    stored = stored_backups(board.state())
    assert [*stored.keys] == [KEY]
    saved = fingerprints_of(RecoveryData(destination=stored.destination, keys=stored.keys))
    board.say("user/ann", confirm_recovery_file=c.ConfirmRecoveryFile(fingerprints=saved))
    assert alarms(KEY) == []
    assert '"first"' in alarms(StoreKey(name="first", key=b"two"))[0]
    set_up(board, address="/a", environment=["AWS_ACCESS_KEY_ID=new"])
    assert "credentials" in alarms(KEY)[0]
