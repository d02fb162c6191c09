"""The pace of reloads, and the limit on old processes."""

from diegod.haproxy.reloads import OldProcesses, ReloadPace


def test_a_few_reloads_need_no_pause_and_further_ones_come_once_per_second() -> None:
    pace, now, times = ReloadPace(), 100.0, []
    for _ in range(8):
        times.append(now)
        now += pace.pause_s(now)
    assert times == [100, 100, 100, 100, 100, 101, 102, 103]
    assert pace.pause_s(200) == 0


def test_only_the_oldest_processes_are_stopped_and_not_before_their_grace_period() -> None:
    old = OldProcesses(2)
    assert old.to_stop([2, 1], now=0) == []
    assert not old.is_over_limit
    assert old.to_stop([5, 4, 3, 2, 1], now=100) == []
    assert old.is_over_limit
    assert old.to_stop([5, 4, 3, 2, 1], now=120) == [2, 1]
    assert old.to_stop([5, 3], now=1000) == []
