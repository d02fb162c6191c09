"""The thinning of local backups, their interval, and their share of the disk."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.models.backups import local
from diegod.models.backups.thinning import DAY_S, HOUR_S, WEEK_S, thinned
from diegod.models.cluster.disk_reserves import build_reserve_bytes, warning_bytes
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup

GB = 1 << 30


@given(st.lists(st.integers(1, 60), min_size=1, max_size=80))
def test_each_moment_of_the_last_week_has_a_backup_from_the_day_before(gaps_h):
    retained, taken, now = {}, [], 0
    for gap_h in gaps_h:
        now += gap_h * HOUR_S
        retained[str(now)] = now
        taken.append(now)
        for each in thinned(retained, now):
            del retained[each]
    for moment in range(max(taken[0], now - WEEK_S), now + 1, HOUR_S):
        best = max(each for each in taken if each <= moment)
        found = max(each for each in retained.values() if each <= moment)
        following = min((each for each in taken if each > moment), default=now)
        if now - moment < DAY_S or following // DAY_S != best // DAY_S:
            assert found == best
        assert not [each for each in taken if found < each < moment // DAY_S * DAY_S]


def test_a_mistake_after_quiet_days_does_not_delete_the_last_good_backup():
    times = {"first": 0, "morning": HOUR_S, "evening": 20 * HOUR_S, "mistake": 4 * DAY_S}
    assert thinned(times, 10 * DAY_S) == ["first", "morning"]
    assert thinned(times, 11 * DAY_S) == ["first", "morning", "evening"]


def test_a_month_of_hourly_backups_leaves_few():
    retained = {}
    for now in range(0, 30 * DAY_S, HOUR_S):
        retained[str(now)] = now
        for each in thinned(retained, now):
            del retained[each]
        assert len(retained) <= 25 + 8


def test_requested_and_consistent_backups_are_not_displaced():
    def backup(name, hour, consistent=True):
        return VolumeBackup(id=name, taken_at={"seconds": hour * HOUR_S}, consistent=consistent)

    backups = [backup("a", 0), backup("b", 1), backup("c", 2), backup("d", 3)]
    backups += [backup("e", 4, False), backup("f", 5, False)]
    assert local.expired(backups, ["b"], 3 * DAY_S) == {"c", "e"}
    assert local.expired(backups, ["b"], 9 * DAY_S) == {"a", "b", "c", "e"}


@pytest.mark.parametrize(
    ("size", "entries", "pause_s", "interval_s"),
    [(GB // 4, 100, 0.1, HOUR_S), (GB, 1, 0, DAY_S), (1, 10**5, 0, DAY_S), (1, 1, 2.0, DAY_S)],
)
def test_only_a_cheap_backup_is_hourly(size, entries, pause_s, interval_s):
    assert local.interval_s(size, entries, pause_s) == interval_s


def test_the_first_backup_of_an_existing_volume_waits_after_the_start_of_its_cell():
    volume, folder = (
        Volume(name="db_posts_shop", domain="shop"),
        VolumeFolder(since={"seconds": 50}),
    )
    assert [local.first_due_at(volume, folder, started) for started in (0, 1000)] == [80, 1300]


def test_a_new_volume_is_backed_up_more_often():
    def waits(name):
        volume = Volume(name=name, domain="shop")
        return [local.due_at(volume, VolumeFolder(), x, HOUR_S) - x for x in (10, 600, 4000)]

    assert waits("uploads") == [300, 600, HOUR_S]
    assert waits("db_posts_shop") == [30, 600, HOUR_S]


@given(st.integers(5, 4000), st.floats(0, 1), st.integers(0, 4096))
def test_backups_leave_the_space_that_builds_need(total_gb, share, min_free_mb):
    available = int(total_gb * GB * share)
    spare = local.spare_bytes(total_gb * GB, available, min_free_mb)
    assert not spare or available - spare > build_reserve_bytes(min_free_mb)


def test_backups_cause_no_disk_warning_but_fit_on_a_nearly_full_laptop():
    assert 10 * GB - local.spare_bytes(25 * GB, 10 * GB, 512) > warning_bytes(25 * GB)
    assert local.spare_bytes(500 * GB, 15 * GB, 512) > 3 * GB
