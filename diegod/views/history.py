"""Describes a history of metrics, for `diegod stats` and the dashboard. Pure."""

from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from math import ceil

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.models.history.failing import deployment_name
from diegod.models.history.merging import DEPLOYMENTS
from diegod.models.quantities import age, amount
from diegod.specs.json_form import json_form
from diegod.v1.history_pb2 import HistoryEvent, HistoryGap, HistoryPoint, ReadHistoryReply
from diegod.views.tables import Column, RecordView

_NOTICES_MAX = 5
_BARS, _CHART_WIDTH = "▁▂▃▄▅▆▇█", 48
_CAUSES = {
    HistoryGap.UNREACHABLE: "is not responding, so its history is missing",
    HistoryGap.OUTDATED: "records no history. Upgrade it",
    HistoryGap.UNREADABLE: "cannot read its history. See history.failed in its log",
}
_RESTARTS = {
    HistoryEvent.CRASH: "crash",
    HistoryEvent.REBOOT: "reboot",
    HistoryEvent.LOST_CELL: "lost machine",
}


def time_text(at: Timestamp) -> str:
    return f"{datetime.fromtimestamp(at.seconds, UTC):%Y-%m-%d %H:%M:%S}"


def gap_notices(gaps: Sequence[HistoryGap]) -> list[str]:
    """Return one notice for each node. The longest gaps come first."""
    by_node: dict[str, list[HistoryGap]] = {}
    for gap in gaps:
        by_node.setdefault(f"{gap.role} {gap.node_id}", []).append(gap)
    notices = []
    for node, (longest, *others) in [*by_node.items()][:_NOTICES_MAX]:
        length = age(longest.until.seconds - longest.since.seconds)
        more = f" (the longest of {len(others) + 1} gaps)" if others else ""
        unrecorded = f"has no samples for {length} from {time_text(longest.since)} UTC{more}"
        notices.append(f"{node} {_CAUSES.get(longest.cause, unrecorded)}")
    return notices + ["more nodes have gaps"] * (len(by_node) > _NOTICES_MAX)


def event_name(event: HistoryEvent) -> str:
    is_deployment = event.kind in DEPLOYMENTS
    return deployment_name(event) if is_deployment else _RESTARTS.get(event.kind, "restart")


def event_subject(event: HistoryEvent) -> str:
    """Return the instance or the LRP. A release belongs to all LRPs of its app."""
    if event.kind in _RESTARTS:
        return f"{event.process_guid}/{event.number}"
    return "" if event.kind == HistoryEvent.RELEASE else event.process_guid


def value_of(point: HistoryPoint, name: str) -> float | None:
    return getattr(point, name) if point.HasField(name) else None  # type: ignore[arg-type]


def summary_rows(history: ReadHistoryReply, *, is_machine: bool) -> Iterator[tuple[str, str, str]]:
    """Yield the name, the chart and the total of each metric that was measured."""
    total, peak = history.total, "peak" if is_machine else "highest instance"
    cpu = f"mean {total.cpu_percent:.1f}%, {peak} {total.cpu_peak_percent:.1f}%"
    cpu += f" of {total.cpu_limit_percent:g}%" if total.cpu_limit_percent else ""
    memory = f"mean {amount(total.memory_bytes)}, {peak} {amount(total.memory_peak_bytes)}"
    memory += f" of {amount(total.memory_limit_bytes)}" if total.memory_limit_bytes else ""
    response = f"median {total.response_median_ms:g} ms, p95 {total.response_p95_ms:g} ms"
    inside = total.connections_per_second
    for title, name, text in (
        ("requests", "requests_per_second", f"{total.requests}, {total.requests_per_second:.2f}/s"),
        ("errors", "error_percent", f"{total.errors}, {total.error_percent:.1f}% of the requests"),
        ("response time", "response_p95_ms", response),
        (
            "connections",
            "connections_per_second",
            f"{inside:g}/s from containers" if inside else "",
        ),
        ("CPU", "cpu_percent", cpu),
        ("memory", "memory_bytes", memory),
        ("disk", "disk_bytes", f"{amount(total.disk_bytes)} of {amount(total.disk_limit_bytes)}"),
        ("restarts", "restarts", str(total.restarts)),
    ):
        if text and value_of(total, name) is not None:
            yield title, _chart([value_of(each, name) for each in history.points]), text


def _chart(values: Sequence[float | None]) -> str:
    """Draw a bar chart.

    Each bar is the highest value of its intervals. A dot means that none was measured.
    """
    size, top = ceil(len(values) / _CHART_WIDTH), max(each or 0 for each in values) or 1
    groups = (values[start : start + size] for start in range(0, len(values), size))
    highest = (max((n for n in group if n is not None), default=None) for group in groups)
    return "".join("·" if n is None else _BARS[ceil(n / top * (len(_BARS) - 1))] for n in highest)


def _column(title: str, name: str, text: Callable[[int], str] = str) -> Column[HistoryPoint]:
    def is_set(point: HistoryPoint) -> bool:
        return value_of(point, name) is not None

    def cell(point: HistoryPoint) -> str:
        return text(getattr(point, name)) if is_set(point) else ""

    return Column(title, cell, needed_by=is_set, only_if_needed=True)


POINTS: RecordView[HistoryPoint] = RecordView(
    columns=[
        Column("TIME (UTC)", lambda each: time_text(each.at)),
        _column("REQUESTS", "requests"),
        _column("ERRORS", "errors"),
        _column("MEDIAN", "response_median_ms", "{:g} ms".format),
        _column("P95", "response_p95_ms", "{:g} ms".format),
        _column("CPU", "cpu_percent", "{:.1f}%".format),
        _column("MEMORY", "memory_bytes", amount),
        _column("DISK", "disk_bytes", amount),
        _column("RESTARTS", "restarts"),
        Column("NOTE", lambda each: "incomplete" if each.is_partial else ""),
    ],
    name=lambda each: time_text(each.at),
    form=json_form,
)
EVENTS: RecordView[HistoryEvent] = RecordView(
    columns=[
        Column("TIME (UTC)", lambda each: time_text(each.at)),
        Column("EVENT", event_name),
        Column("NAME", event_subject),
        Column("DETAILS", lambda each: each.text),
    ],
    name=event_name,
    form=json_form,
)
