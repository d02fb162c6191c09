"""Shows a repeated crash once, with a count: for an LRP's instances, and in a story. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from diegod.models.lifecycle.crash_loops import crashes_of
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.timestamps import seconds
from diegod.status.workload_texts import instance_ref
from diegod.v1.record_pb2 import ActualLrp
from diegod.views.story_lines import Line

_CRASHED, _CRASH_REMOVED = "CRASHED", "CRASHED removed"
#: The BBS retains this many transitions of a record.
_TRANSITIONS_MAX = 50
_INSTANCES_LISTED = 8


def _signature(reason: str) -> str:
    """Ignore the numbers in the process's last output, which often has a time or a PID."""
    summary, _, output = reason.partition(";")
    return summary + re.sub(r"\d+", "", output)


def crash_groups(instances: Iterable[ActualLrp]) -> list[Mapping[str, Any]]:
    """Group the instances by the reason of their last crash. The most frequent group is first."""
    groups: dict[str, list[ActualLrp]] = {}
    for row in sorted(instances, key=lambda row: row.index):
        if crashes_of(row) and not row.finished and row.presence == ActualLrp.ORDINARY:
            groups.setdefault(_signature(row.crash_reason), []).append(row)
    return sorted(map(_group, groups.values()), key=lambda group: -group["count"])


def _group(rows: Sequence[ActualLrp]) -> Mapping[str, Any]:
    return {
        "reason": max(rows, key=lambda row: seconds(row.since)).crash_reason,
        "count": sum(map(crashes_of, rows)),
        "instances": [instance_ref(row) for row in rows[:_INSTANCES_LISTED]],
        "more": max(0, len(rows) - _INSTANCES_LISTED),
        "is_current": any(has_crashed(row) or not row.routable for row in rows),
    }


def without_reasons(text: str, instances: Iterable[ActualLrp]) -> str:
    """Remove the reasons that `crash_groups` lists from a text that quotes them.

    `web/0 crashed 9 times: out of memory` becomes `web/0 crashed 9 times`.
    """
    for group in crash_groups(instances):
        summary, separator, output = group["reason"].partition(";")
        parts = map(re.escape, re.split(r"\d+", output))
        reason = re.escape(summary + separator) + r"\d+".join(parts)
        text = re.sub(rf" \({reason}\)|: {reason}(?=$|[:)])", "", text) if summary else text
    return text


def with_crashes_folded(lines: Sequence[Line]) -> list[Line]:
    """Replace each series of equal crashes, and the restarts between them, with one line."""
    folded: list[Line] = []
    position = 0
    is_truncated = sum(bool(line.revision) for line in lines) >= _TRANSITIONS_MAX
    for number, series in enumerate(_series(lines)):
        if len(series) == 1:
            continue
        has_earlier = is_truncated and number == 0
        folded += lines[position : series[0]]
        folded.append(_summary([lines[each] for each in series], has_earlier))
        position = series[-1] + 1
        if position < len(lines) and lines[position].what == _CRASH_REMOVED:
            position += 1  # it repeats the reason
    return [*folded, *lines[position:]]


def _series(lines: Sequence[Line]) -> list[list[int]]:
    """Return the positions of the crashes. Another reason or a user's action starts a series."""
    found: list[list[int]] = []
    signature = None
    for position, line in enumerate(lines):
        if line.by.startswith("user/"):
            signature = None
        elif line.revision and line.what == _CRASHED:
            if signature != _signature(line.why):
                signature = _signature(line.why)
                found.append([])
            found[-1].append(position)
    return found


def _summary(crashes: Sequence[Line], has_earlier: bool) -> Line:
    count = f"at least {len(crashes)}" if has_earlier else str(len(crashes))
    last = crashes[-1]
    return replace(
        last,
        what=f"{_CRASHED} {count} times",
        cell=", ".join(dict.fromkeys(each.cell for each in crashes if each.cell)),
        why=f"{last.why} (since {crashes[0].at.ToJsonString()})",
    )
