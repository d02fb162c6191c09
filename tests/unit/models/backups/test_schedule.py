"""When backups are due, and which ones expire."""

import pytest

from diegod.models.backups.policy import NORMALIZERS, BackupPolicy
from diegod.models.backups.schedule import is_due, is_overdue
from diegod.v1.backup_pb2 import BackupState

NOW, HOUR = 1_800_000_000, 3600


@pytest.mark.parametrize(
    ("verified_ago", "attempted_ago", "due", "overdue"),
    [
        (HOUR, HOUR, False, False),
        (6 * HOUR, 6 * HOUR, True, False),
        (7 * HOUR, 60, False, False),
        (13 * HOUR, 300, True, True),
        (-999 * HOUR, -999 * HOUR, True, False),
    ],
)
def test_backup_is_due_after_one_interval_and_overdue_after_two(
    verified_ago, attempted_ago, due, overdue
):
    state = BackupState()
    state.verified_backup_at.seconds = NOW - verified_ago
    state.attempted_at.seconds = NOW - attempted_ago
    assert is_due(state, 6 * HOUR, NOW) is due
    assert is_overdue(NOW - verified_ago, 6 * HOUR, NOW) is overdue


def test_retention_keeps_the_newest_and_the_weekly_backups():
    days = {str(day): day * 24.0 * HOUR for day in range(30)}
    expired = BackupPolicy(keep=2, keep_weekly=3).expired(days, "29")
    assert days.keys() - expired == {"29", "28", "27", "20"}


@pytest.mark.parametrize("key", ["backup.keep", "backup.every_h"])
@pytest.mark.parametrize("value", ["0", "-1", "nan", "inf", "6h", ""])
def test_invalid_backup_setting_is_rejected(key, value):
    with pytest.raises(ValueError, match="must be"):
        NORMALIZERS[key](value)


def test_damaged_backup_does_not_cause_an_intact_backup_to_expire():
    policy, taken = BackupPolicy(keep=2, keep_weekly=0), {"a": 1, "b": 2, "c": 3, "d": 4}
    assert sorted(policy.expired(taken, "d")) == ["a", "b"]
    assert sorted(policy.expired(taken, "d", damaged=["a", "c"])) == ["a"]
