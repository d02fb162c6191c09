"""The primary excludes a slow standby, and withdraws only for a fault of its own."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.database_tools.members.commits import CommitWatch, Examination, Fault, Sample, own_fault
from diegod.database_tools.members.rules import StreamingStandby, has_candidate

MB = 1 << 20
FAST, MBIT = 100 * MB, MB // 8


class Members:
    """Simulates a primary with one writer, its WAL switches, and Patroni's choice of standbys."""

    def __init__(self, a=FAST, b=FAST, switch_s=30):
        self.rates, self.switch_s = {"a": a, "b": b}, switch_s
        self.acknowledged = {"a": 0, "b": 0}
        self.synchronous = {"a", "b"}
        self.now = self.flushed = self.commit = self.committed_at = self.longest_pause_s = 0
        self.watch = CommitWatch(0)
        self.exclusions = set()

    def run(self, seconds, import_rate=0):
        for _ in range(seconds):
            self.now += 1
            self.flushed += import_rate + 16 * MB * (self.now % self.switch_s == 0)
            if self._has_committed():
                self.committed_at = self.now
                self.commit = self.flushed = self.flushed + 100
            for name, rate in self.rates.items():
                self.acknowledged[name] = min(self.flushed, self.acknowledged[name] + rate)
            self.longest_pause_s = max(self.longest_pause_s, self.now - self.committed_at)
            if self.now % 2:
                self._choose_standbys()
            else:
                self._sample()
        return self

    def _has_committed(self):
        return all(self.acknowledged[each] >= self.commit for each in self.synchronous)

    def _choose_standbys(self):
        ranked = sorted(self.rates, key=lambda x: (x in self.synchronous, self.acknowledged[x]))
        self.synchronous = {*ranked[-1 if self.watch.excluded else 0 :]}

    def _sample(self):
        standbys = {
            name: StreamingStandby(name in self.synchronous, 0, self.acknowledged[name])
            for name in self.rates
        }
        waiting = [] if self._has_committed() else [str(self.commit)]
        self.watch.add(Sample(self.flushed, standbys, waiting, uses_disk=False), self.now)
        self.exclusions |= {self.watch.excluded} - {""}


@given(st.integers(1000, FAST), st.sampled_from("ab"), st.sampled_from([30, 47, 300]))
def test_no_speed_of_one_standby_stops_writes_for_long(rate, slow, switch_s):
    members = Members(**{slow: rate}, switch_s=switch_s).run(400)
    assert members.longest_pause_s <= 10
    assert members.exclusions <= {slow}


@pytest.mark.parametrize("rate", [MBIT, 10 * MBIT])
def test_a_slow_standby_stays_excluded_until_it_has_kept_up_for_a_minute(rate):
    members = Members(b=rate).run(45)
    members.longest_pause_s = 0
    assert (members.run(300).watch.excluded, members.longest_pause_s) == ("b", 0)
    members.rates["b"] = FAST
    assert members.run(40).synchronous == {"a"}
    assert members.run(50).synchronous == {"a", "b"}


def test_the_exclusion_follows_the_fault_to_the_other_standby():
    members = Members(b=MBIT).run(45)
    members.rates = {"a": MBIT, "b": FAST}
    assert members.run(60).synchronous == {"b"}
    assert members.longest_pause_s <= 15


def test_a_standby_that_has_disconnected_is_left_to_patroni():
    members = Members(b=MBIT).run(45)
    del members.rates["b"]
    assert members.run(2).watch.excluded == ""


def test_two_slow_standbys_are_a_stall_and_neither_is_excluded():
    members = Members(MBIT, MBIT).run(50)
    assert (members.exclusions, members.watch.is_stalled(50)) == (set(), True)
    assert members.watch.commit_wait_s() == 20


def test_a_large_import_excludes_no_standby():
    assert not Members(20 * MB, 19 * MB).run(60, import_rate=30 * MB).run(100).exclusions


def test_the_disk_is_probed_only_if_the_wal_stands_still_or_the_server_is_silent():
    watch = CommitWatch(0)
    for now, flushed, uses_disk in (2, 5, False), (4, 5, False), (6, 9, True):
        watch.add(Sample(flushed, {}, (), uses_disk), now)
        assert not watch.suspects_disk(now)
    assert watch.suspects_disk(10)
    watch.add(Sample(9, {}, (), uses_disk=True), 8)
    assert watch.suspects_disk(8)
    assert (watch.is_stalled(22), watch.is_stalled(23)) == (False, True)


@pytest.mark.parametrize(
    ("disk_hangs", "first", "second", "fault"),
    [
        (True, (True, 0.01, 0.01), (True, 0.01, 0.01), Fault.DISK_HANGS),
        (True, (False, 0.01, 0.01), (True, 0.01, 0.01), None),  # they share the storage
        (False, (True, 3, 0.05), (True, 2, 0.05), Fault.SLOW_LINK),
        (False, (True, 3, 0.05), (True, 0.1, 0.05), None),  # only one path is slow
        (False, (True, 3, 1), (True, 3, 1), None),  # all links are slow
        (False, (True, 0.4, 0.01), (True, 0.4, 0.01), None),  # an import fills a good link
    ],
)
def test_the_primary_withdraws_only_if_the_standbys_do_better(disk_hangs, first, second, fault):
    assert own_fault([Examination(*first), Examination(*second)], disk_hangs=disk_hangs) is fault


@pytest.mark.parametrize(
    ("standbys", "is_paused", "expected"),
    [
        (["sync_standby streaming", "replica running"], False, True),
        (["sync_standby streaming", "replica running"], True, False),
        (["replica streaming", "replica streaming"], False, False),
        (["sync_standby streaming"], False, False),  # its commits would wait for a standby
        (["sync_standby streaming", "replica stopped"], False, False),
    ],
)
def test_a_takeover_needs_a_synchronous_standby_and_a_second_one(standbys, is_paused, expected):
    members = [x.split() for x in ("leader running", *standbys)]
    cluster = {"members": [{"role": x, "state": y} for x, y in members], "pause": is_paused}
    assert has_candidate(cluster) is expected
