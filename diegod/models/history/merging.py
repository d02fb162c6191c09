"""Merges the samples of several nodes into one reply. What no node has measured stays unset."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from diegod.internal.v1.node_history_pb2 import NodeHistory
from diegod.models import limits
from diegod.models.history.samples import (
    BUCKETS,
    SAMPLE_S,
    HistoryPeriod,
    Sample,
    merge_values,
    percentile_ms,
)
from diegod.v1.history_pb2 import HistoryEvent, HistoryGap, HistoryPoint, ReadHistoryReply

DEPLOYMENTS = (HistoryEvent.RELEASE, HistoryEvent.VERSION)
#: Cells count the other restarts in their samples.
_RESTARTS_FROM_BBS = (HistoryEvent.LOST_CELL, HistoryEvent.RESTART)
_GAPS_MAX = 100


@dataclass
class _Interval:
    """The merged samples of all cells, or of all routers."""

    sample: Sample = field(default_factory=Counter)
    measured_s: int = 0  # by the node that has measured most of it
    is_partial: bool = False

    def count(self, column: str) -> int | None:
        """Zero is known only if every node has measured it."""
        is_known = self.measured_s and (self.sample[column] or not self.is_partial)
        return self.sample[column] if is_known else None


def merge_history(
    period: HistoryPeriod,
    cells: Mapping[str, NodeHistory],
    routers: Mapping[str, NodeHistory],
    events: Iterable[HistoryEvent] = (),
    *,
    is_machine: bool = False,
) -> ReadHistoryReply:
    """`cells` and `routers` are by node ID. `events` are those that the BBS still has."""
    reply = ReadHistoryReply(interval_s=period.interval_s)
    reply.since.seconds = reply.total.at.seconds = period.since
    reply.until.seconds = period.until
    stored = (event for node in cells.values() for event in node.events)
    reply.events.extend(_distinct([*stored, *events], period))
    # The downtime of a cell that has run none of the LRPs does not affect them.
    cells = {k: each for k, each in cells.items() if is_machine or each.knows_lrps or each.failure}
    gaps = [[*_gaps("cell", cells, period)], [*_gaps("router", routers, period)]]
    usage, traffic = _intervals(cells, gaps[0], period), _intervals(routers, gaps[1], period)
    reply.gaps.extend(sorted(gaps[0] + gaps[1], key=_gap_rank)[:_GAPS_MAX])
    if is_machine and routers:
        usage = traffic
    for event in reply.events:
        at = event.at.seconds - event.at.seconds % period.interval_s
        if event.kind in _RESTARTS_FROM_BBS and at in usage:
            usage[at].sample["restarts"] += 1
    has_all_cells = not any(each.failure for each in cells.values())
    filled = [(reply.points.add(at={"seconds": at}), usage[at], traffic[at]) for at in usage]
    for point, of_cells, of_routers in [*filled, (reply.total, _total(usage), _total(traffic))]:
        point.is_partial = of_cells.is_partial or of_routers.is_partial
        _set_usage(point, of_cells.sample)
        if not is_machine:
            _set_counts(point, of_cells, of_routers)
            # A cell records the crashes of its downtime afterwards, so only its absence hides some.
            if of_cells.sample["restarts"] or (of_cells.sample["running_s"] and has_all_cells):
                point.restarts = of_cells.sample["restarts"]
    return reply


def _distinct(events: Sequence[HistoryEvent], period: HistoryPeriod) -> list[HistoryEvent]:
    """Several cells may have stored an event, and each process type of an app has its releases."""
    by_kind: dict[int, dict[object, HistoryEvent]] = {}
    for each in sorted(events, key=lambda each: each.at.ToNanoseconds()):
        if period.since <= each.at.seconds < period.until:
            owner = "" if each.kind == HistoryEvent.RELEASE else each.process_guid
            by_kind.setdefault(each.kind, {})[owner, each.at.ToNanoseconds(), each.number] = each
    latest = ([*found.values()][-limits.HISTORY_EVENTS_MAX :] for found in by_kind.values())
    return sorted((e for each in latest for e in each), key=lambda each: each.at.ToNanoseconds())


def _gaps(
    role: str, nodes: Mapping[str, NodeHistory], period: HistoryPeriod
) -> Iterator[HistoryGap]:
    for node_id, node in sorted(nodes.items()):
        starts = [max(period.since, node.first_at), *(each.until for each in node.recorded)]
        ends = [*(each.since for each in node.recorded), period.until]
        spans = [*zip(starts, ends, strict=True)]
        if not node.failure and period.until - starts[-1] <= SAMPLE_S:
            spans.pop()  # its latest sample is still being stored
        for since, until in spans:
            if since < until:
                cause = node.failure or HistoryGap.NOT_RECORDED
                gap = HistoryGap(role=role, node_id=node_id, cause=cause)
                gap.since.seconds, gap.until.seconds = since, until
                yield gap


def _gap_rank(gap: HistoryGap) -> int:
    return gap.since.seconds - gap.until.seconds


def _intervals(
    nodes: Mapping[str, NodeHistory], gaps: Iterable[HistoryGap], period: HistoryPeriod
) -> dict[int, _Interval]:
    found = {at: _Interval() for at in range(*period)}
    for node in nodes.values():
        columns, measured_s = [*node.columns], Counter[int]()
        for span in node.recorded:
            measured_s.update(_overlaps_s(span.since, span.until, period))
        for at, length_s in measured_s.items():
            found[at].measured_s = max(found[at].measured_s, length_s)
        for each in node.intervals:
            if each.at in found:
                merge_values(found[each.at].sample, zip(columns, each.values, strict=False))
    for since, until in {(gap.since.seconds, gap.until.seconds) for gap in gaps}:
        for at in _overlaps_s(since, until, period):
            found[at].is_partial = True
    for interval in found.values():  # instances run at the same time, or one after another
        interval.sample["running_s"] = min(interval.sample["running_s"], interval.measured_s)
    return found


def _overlaps_s(since: int, until: int, period: HistoryPeriod) -> dict[int, int]:
    """Return how much of each interval a span covers."""
    since, length_s = max(since, period.since), period.interval_s
    starts = range(since - since % length_s, min(until, period.until), length_s)
    return {at: min(until, at + length_s) - max(since, at) for at in starts}


def _total(intervals: Mapping[int, _Interval]) -> _Interval:
    total = _Interval()
    for each in intervals.values():
        merge_values(total.sample, each.sample.items())
        total.measured_s += each.measured_s
        total.is_partial |= each.is_partial
    return total


def _set_usage(point: HistoryPoint, sample: Sample) -> None:
    if running_s := sample["running_s"]:
        point.cpu_percent = round(sample["cpu_ms"] / running_s / 10, 2)
        point.cpu_peak_percent = sample["max_cpu_permille"] / 10
        point.memory_bytes = sample["memory_kb_s"] * 1024 // running_s
        point.memory_peak_bytes = sample["max_memory_kb"] * 1024
    if permille := sample["max_cpu_limit_permille"]:
        point.cpu_limit_percent = permille / 10
    for name in ("memory_limit", "disk", "disk_limit"):
        if size_kb := sample[f"max_{name}_kb"]:
            setattr(point, f"{name}_bytes", size_kb * 1024)


def _set_counts(point: HistoryPoint, cells: _Interval, routers: _Interval) -> None:
    traffic = routers.sample
    if (connections := cells.count("connections")) is not None:
        point.connections_per_second = round(connections / cells.measured_s, 4)
    if routers.count("requests") is not None:
        point.requests, point.errors = traffic["requests"], traffic["errors"]
        point.requests_per_second = round(point.requests / routers.measured_s, 4)
        point.is_paused = bool(traffic["max_paused"])
    # A request counts when it starts, and its error when it finishes.
    if requests := max(point.requests, point.errors):
        point.error_percent = round(100 * point.errors / requests, 2)
    if responses := sum(traffic[name] for name in BUCKETS):
        point.response_mean_ms = round(traffic["response_ms"] / responses, 1)
        point.response_median_ms = round(percentile_ms(traffic, 0.5), 1)
        point.response_p95_ms = round(percentile_ms(traffic, 0.95), 1)
