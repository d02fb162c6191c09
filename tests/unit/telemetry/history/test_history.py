"""Storing and querying samples in real SQLite files."""

from bisect import bisect_right
from collections import Counter
from contextlib import ExitStack, closing
from itertools import count
from math import ceil
from random import Random
from types import SimpleNamespace

import pytest

from diegod.internal.v1.node_history_pb2 import NodeHistory
from diegod.models import limits
from diegod.models.history.samples import (
    BUCKETS_MS,
    CELL_COLUMNS,
    ROUTER_COLUMNS,
    SeriesKey,
    add_responses,
    usage_sample,
)
from diegod.telemetry.history.recorder import HistoryRecorder
from diegod.telemetry.history.store import HistoryStore, HistoryStoreError
from diegod.v1.history_pb2 import HistoryEvent, HistoryGap
from diegod.views.history import gap_notices, value_of
from tests.unit.telemetry.history.stores import DAY, START, WEB, read, traffic

MB = 1 << 20


@pytest.fixture
def new_store(tmp_path):
    paths = (tmp_path / "history" / f"{number}.sqlite" for number in count())
    with ExitStack() as stack:
        yield lambda columns=ROUTER_COLUMNS, **more: stack.enter_context(
            closing(HistoryStore(next(paths), columns, **more))
        )


def add(store, since, until, sample=None):
    store.add(START + since, START + until, {WEB: sample} if sample else {})


def column(history, name):
    return [value_of(each, name) for each in history.points]


def test_a_file_of_an_earlier_release_gains_the_columns_of_new_metrics(tmp_path):
    path, earlier = tmp_path / "history.sqlite", [x for x in ROUTER_COLUMNS if x != "errors"]
    with closing(HistoryStore(path, earlier)) as store:
        add(store, 0, 10, Counter(requests=5))
    with closing(HistoryStore(path, ROUTER_COLUMNS)) as store:
        add(store, 10, 20, Counter(requests=7, errors=2))
        total = read(0, 20, routers=[store]).total
    assert (total.requests, total.errors) == (12, 2)
    with closing(HistoryStore(path, earlier)) as store:  # a downgrade
        add(store, 20, 30, Counter(requests=1))
        assert read(0, 30, routers=[store]).total.requests == 13


def test_each_interval_has_its_own_response_time(new_store):
    store = new_store()
    add(store, 0, 10, traffic(1100, duration_ms=1))
    add(store, 10, 20, traffic(20, duration_ms=420))
    assert column(read(0, 20, routers=[store]), "response_mean_ms") == [1, 420]


@pytest.mark.parametrize("seed", range(5))
def test_totals_and_percentiles_of_unequal_routers_are_right_at_every_resolution(new_store, seed):
    random, stores, durations = Random(seed), [new_store(), new_store()], []
    for scale, store in enumerate(stores):
        at = 0
        while at < 900:
            sample, length_s = (
                Counter(requests=random.randrange(10**scale * 9)),
                random.randint(1, 40),
            )
            for _ in range(sample["requests"]):
                durations.append(int(random.lognormvariate(7 - 4 * scale, 1)))
                add_responses(sample, durations[-1], 1)
            add(store, at, at + length_s, sample)
            at += length_s
    durations.sort()
    for until, interval_s in ((1000, 10), (20_000, 60), (DAY, 600), (13 * DAY, 3600)):
        history = read(0, until, routers=stores)
        assert (history.interval_s, history.total.requests) == (interval_s, len(durations))
        for share, name in ((0.5, "response_median_ms"), (0.95, "response_p95_ms")):
            bucket = bisect_right(BUCKETS_MS, durations[ceil(share * len(durations)) - 1])
            assert BUCKETS_MS[bucket - 1] <= getattr(history.total, name) <= BUCKETS_MS[bucket]


def test_an_idle_site_is_zero_and_a_stopped_router_is_a_gap(new_store):
    store = new_store()
    add(store, 10, 20, traffic(50))
    add(store, 20, 30)
    store.close()
    add(store, 45, 50, traffic(25))
    history = read(0, 50, routers=[store])
    assert column(history, "requests_per_second") == [None, 5, 0, None, 5]
    assert [each.is_partial for each in history.points] == [False, False, False, True, True]
    assert gap_notices(history.gaps) == [
        "router n0 has no samples for 15s from 2024-10-04 00:00:30 UTC"
    ]


@pytest.mark.parametrize("cause", [HistoryGap.UNREACHABLE, HistoryGap.OUTDATED])
def test_a_missing_machine_is_never_reported_as_zero(new_store, cause):
    router, cell, missing = new_store(), new_store(CELL_COLUMNS), NodeHistory(failure=cause)
    add(router, 0, 10, traffic(5))
    add(router, 10, 20)
    add(cell, 0, 10)
    add(cell, 10, 20, usage_sample(10, 0, MB))
    history = read(0, 20, routers=[router, missing], cells=[cell, missing])
    assert column(history, "requests") == [5, None]
    assert column(history, "memory_bytes") == [None, MB]
    assert column(history, "restarts") == [None, None]
    assert all(each.is_partial for each in history.points)
    assert [(each.role, each.cause) for each in history.gaps] == [
        ("cell", cause),
        ("router", cause),
    ]


def test_only_a_cell_that_has_run_the_lrp_causes_a_notice(new_store):
    own, other = cells = [new_store(CELL_COLUMNS), new_store(CELL_COLUMNS)]
    add(own, 0, 10, usage_sample(10, 0, MB))
    add(other, 0, 10)
    assert [each.node_id for each in read(100, 200, cells=cells).gaps] == ["n0"]


def test_instances_add_up_and_a_moved_one_counts_once(new_store):
    first, second = cells = [new_store(CELL_COLUMNS), new_store(CELL_COLUMNS)]
    add(first, 0, 30, usage_sample(30, 0.1, 100 * MB))
    add(second, 30, 60, usage_sample(30, 0.1, 100 * MB))
    add(first, 30, 60)
    add(first, 60, 120, usage_sample(60, 0.1, 100 * MB))
    add(second, 60, 120, usage_sample(60, 0.3, 300 * MB))
    history = read(0, 120, cells=cells, now=DAY)
    assert column(history, "memory_bytes") == [100 * MB, 400 * MB]
    assert column(history, "cpu_percent") == [10, 40]
    assert column(history, "cpu_peak_percent") == [10, 30]


def test_a_domain_that_reuses_a_name_does_not_inherit_its_history(new_store):
    store = new_store(CELL_COLUMNS)
    add(store, 0, 10, usage_sample(10, 0, MB))
    store.add_events(
        [("default", HistoryEvent(kind="CRASH", process_guid="web", at={"seconds": START}))]
    )
    assert read(0, 10, cells=[store]).total.restarts == 1
    other = read(0, 10, cells=[store], key=SeriesKey("blog", "web"))
    assert (column(other, "memory_bytes"), list(other.events)) == ([None], [])


def test_a_crash_loop_is_counted_completely_and_displaces_no_release(new_store):
    store, crashes = new_store(CELL_COLUMNS), limits.HISTORY_EVENTS_MAX + 50
    store.add_events(
        ("default", HistoryEvent(kind=kind, process_guid="web", at={"seconds": START + second}))
        for second, kind in enumerate(["RELEASE"] + ["CRASH"] * crashes)
    )
    add(store, 0, 600)
    history = read(0, 600, cells=[store])
    assert (history.total.restarts, len(history.events)) == (crashes, limits.HISTORY_EVENTS_MAX + 1)
    assert (history.events[0].kind, history.events[-1].at.seconds) == (
        HistoryEvent.RELEASE,
        START + crashes,
    )


def test_samples_expire_after_14_days(new_store):
    store = new_store()
    add(store, 0, 10, traffic(7))
    add(store, 10, 14 * DAY)
    assert read(0, 600, routers=[store], now=13 * DAY).total.requests == 7
    add(store, 14 * DAY, 15 * DAY)
    assert read(0, 600, routers=[store], now=13 * DAY).total.requests == 0


def test_a_wrong_clock_deletes_nothing_and_counts_nothing_twice(new_store):
    store = new_store()
    add(store, 0, 10, traffic(7))
    add(store, 400 * DAY, 400 * DAY + 10, traffic(1))
    add(store, 0, 10, traffic(7))
    add(store, 10, 20, traffic(3))
    assert column(read(0, 20, routers=[store]), "requests") == [7, 3]


@pytest.mark.integration
def test_a_full_file_loses_its_oldest_short_intervals_and_reports_the_gap(new_store):
    store, others = new_store(bytes_max=MB // 4), [SeriesKey("other", str(n)) for n in range(30)]
    for at in range(START, START + 2000, 10):
        store.add(at, at + 10, dict.fromkeys([WEB, *others], traffic(1)))
    history = read(0, 2000, routers=[store])
    assert (column(history, "requests")[0], column(history, "requests")[-1]) == (None, 1)
    assert 0 not in column(history, "requests")
    assert history.gaps[0].since.seconds == START
    assert read(0, 3600, routers=[store], now=2 * DAY).total.requests == 200
    store.close()
    assert store.path.stat().st_size <= MB // 4


def test_a_damaged_file_is_set_aside(new_store):
    store = new_store()
    add(store, 0, 10, traffic(7))
    store.close()
    store.path.write_bytes(b"x" * 8192)
    with pytest.raises(HistoryStoreError):
        add(store, 10, 20, traffic(1))
    add(store, 20, 30, traffic(2))
    assert column(read(0, 30, routers=[store]), "requests") == [None, None, 2]
    assert store.path.with_suffix(".damaged").read_bytes() == b"x" * 8192


async def test_a_failed_measurement_or_a_frozen_process_leaves_a_gap(new_store):
    store, now = new_store(), 0

    async def measure(elapsed_s):
        if now == 20:
            raise RuntimeError("a plugin fails")
        return {WEB: traffic(elapsed_s)}

    recorder = HistoryRecorder(
        store, SimpleNamespace(wall=lambda: START + now, monotonic=lambda: now), measure
    )
    for now in (0, 10, 20, 30, 50, 120, 130):  # noqa: B007
        await recorder.record()
    assert column(read(0, 130, routers=[store]), "requests") == [
        10,
        None,
        None,
        10,
        10,
        *[None] * 7,
        10,
    ]
