"""Draws the cluster as text: zones, cells, and one symbol per instance. Pure.

A frame is a list of lines of spans, and `visualize` maps their styles to terminal colours. A frame
can therefore be compared with a golden file, or written to a pipe unchanged.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from zlib import crc32

from diegod.models.hints.printable import one_line
from diegod.v1.record_pb2 import ActualLrp, Cell, Task

#: The number of colours for LRPs. If there are more LRPs, they share colours.
COLORS = 12
_GAP = "  "
PLAIN = -1
DIM = -2

#: The name of the symbol for each instance state. The names have the same meaning everywhere.
_LOOKS = {
    ActualLrp.RUNNING: "running",
    ActualLrp.CLAIMED: "starting",
    ActualLrp.UNCLAIMED: "unclaimed",
    ActualLrp.CRASHED: "crashed",
}
_GLYPHS = {
    "running": "●",
    "starting": "◐",
    "unclaimed": "○",
    "crashed": "✕",
    "exited": "✓",
    "suspect": "◌",
    "evacuating": "◍",
}
_TASK = "▪"
LEGEND = _GAP.join(f"{glyph} {look}" for look, glyph in [*_GLYPHS.items(), ("task", _TASK)])
_BAR = 10
_NAME_MAX = 20
_WIDTH_MIN = 20
NOWHERE = "not placed"
_DIGITS = re.compile(r"(\d+)")


@dataclass(frozen=True)
class Span:
    text: str
    style: int = PLAIN  # a colour's number, PLAIN or DIM


Line = tuple[Span, ...]


@dataclass(frozen=True)
class Scene:
    """The cluster's current state, as received from the watch."""

    cells: Mapping[str, Cell]
    instances: Mapping[str, ActualLrp]
    tasks: Mapping[str, Task]


def color_of(process_guid: str) -> int:
    """Return an LRP's colour. It is the same in every frame, regardless of other LRPs."""
    return crc32(process_guid.encode()) % COLORS


def look(row: ActualLrp) -> str:
    if row.presence == ActualLrp.SUSPECT:
        return "suspect"
    if row.presence == ActualLrp.EVACUATING:
        return "evacuating"
    return "exited" if row.finished else _LOOKS[row.state]


def glyph(row: ActualLrp) -> str:
    return _GLYPHS[look(row)]


def frame(scene: Scene, width: int, height: int | None = None) -> list[Line]:
    """Draw one frame.

    If it exceeds `height`, use a compact layout. If that is still too tall, truncate it and show
    the number of omitted lines.
    """
    width = max(width, _WIDTH_MIN)
    rest = [*_unplaced_lines(scene, width), (), *_legend(scene, width)]
    lines = [*_zones(scene, width), *rest]
    if height is None or len(lines) <= height:
        return lines
    lines = [*_close_zones(scene, width), *rest]
    if len(lines) <= height:
        return lines
    kept = lines[: max(0, height - 1)]
    return [*kept, (Span(f"… {len(lines) - len(kept)} more lines", DIM),)]


def plain(lines: Iterable[Line]) -> str:
    return "".join("".join(span.text for span in line).rstrip() + "\n" for line in lines)


def _zones(scene: Scene, width: int) -> Iterable[Line]:
    names = [len(cell_id) for cell_id in scene.cells]
    name_width = min(max(names, default=0), _NAME_MAX, width // 3)
    on = _by_cell(scene)
    for zone, cells in _by_zone(scene):
        yield _heading(zone, cells, width)
        for cell in cells:
            yield from _cell(cell, *on.get(cell.cell_id, ([], [])), name_width, width)
    if not scene.cells:
        yield (Span(_cut("no cell has registered yet", width), DIM),)


def _by_zone(scene: Scene) -> list[tuple[str, list[Cell]]]:
    """Group the cells by zone, in natural order: cell-2 comes before cell-10."""
    zones: dict[str, list[Cell]] = {}
    for cell in sorted(scene.cells.values(), key=lambda cell: _natural(cell.cell_id)):
        zones.setdefault(cell.zone, []).append(cell)
    return sorted(zones.items())


def _natural(name: str) -> list[tuple[int, str]]:
    return [(int(each), "") if each.isdecimal() else (-1, each) for each in _DIGITS.split(name)]


def _heading(zone: str, cells: Sequence[Cell], width: int) -> Line:
    count = f"{len(cells)} cell{'' if len(cells) == 1 else 's'}"
    return (Span(_cut(f"{one_line(zone) or '-'}  {count}", width), DIM),)


def _close_zones(scene: Scene, width: int) -> Iterable[Line]:
    """Draw the compact layout: several cells per line, no bars, and only the symbols that fit."""
    on = _by_cell(scene)
    longest = max((len(one_line(cell_id)) for cell_id in scene.cells), default=0)
    name_width = min(longest, _NAME_MAX, width // 2)
    most = max((len(rows) + len(tasks) for cell, (rows, tasks) in on.items() if cell), default=0)
    boxes_width = max(1, min(most, width - name_width - 2 * len(_GAP)))
    columns = max(1, width // (len(_GAP) + name_width + 1 + boxes_width))
    for zone, cells in _by_zone(scene):
        yield _heading(zone, cells, width)
        for start in range(0, len(cells), columns):
            line: list[Span] = []
            for cell in cells[start : start + columns]:
                line += _close_cell(cell, *on.get(cell.cell_id, ([], [])), name_width, boxes_width)
            yield tuple(line)


def _close_cell(
    cell: Cell, rows: Sequence[ActualLrp], tasks: Sequence[Task], name_width: int, boxes_width: int
) -> list[Span]:
    boxes = _boxes(rows, tasks)
    if len(boxes) > boxes_width:
        boxes = [*boxes[: boxes_width - 1], Span("…", DIM)]
    name = _cut(one_line(cell.cell_id), name_width).ljust(name_width)
    style = DIM if cell_note(cell) else PLAIN
    return [Span(f"{_GAP}{name} ", style), *boxes, Span(" " * (boxes_width - len(boxes)))]


def _by_cell(scene: Scene) -> dict[str, tuple[list[ActualLrp], list[Task]]]:
    on: dict[str, tuple[list[ActualLrp], list[Task]]] = {}
    for row in sorted(scene.instances.values(), key=_order):
        on.setdefault(whereabouts(row), ([], []))[0].append(row)
    for task in sorted(scene.tasks.values(), key=lambda task: task.task_guid):
        if task.state in (Task.PENDING, Task.RUNNING) and not task.HasField("array"):
            on.setdefault(task.cell_id or task.placed_cell_id, ([], []))[1].append(task)
    return on


def _order(row: ActualLrp) -> tuple[str, int, int, str]:
    return (row.process_guid, row.index, row.presence, row.instance_guid)


def whereabouts(row: ActualLrp) -> str:
    """Return an instance's cell, or "". A crashed instance has none: its resources are free."""
    if row.state == ActualLrp.UNCLAIMED:
        return row.placed_cell_id
    return row.cell_id if row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING) else ""


def _cell(
    cell: Cell, rows: Sequence[ActualLrp], tasks: Sequence[Task], name_width: int, width: int
) -> Iterable[Line]:
    """Draw a cell's name and memory bar, then its symbols on as many lines as needed."""
    head = f"  {_cut(one_line(cell.cell_id), name_width).ljust(name_width)}{_GAP}"
    used = sum(row.needs.resources.memory_mb for row in rows)
    used += sum(task.needs.resources.memory_mb for task in tasks)
    bar = _bar(used, cell.capacity.memory_mb) + _GAP
    if len(head) + len(bar) + _WIDTH_MIN > width:
        bar = ""  # a narrow terminal shows only the essentials
    boxes = _boxes(rows, tasks)
    note = cell_note(cell, is_empty=not boxes)
    room = max(width - len(head) - len(bar), 1)
    style = DIM if cell.state == Cell.MISSING else PLAIN
    margin = Span(" " * (len(head) + len(bar)))
    first: Line = (Span(head, style), Span(bar, DIM))
    for number, start in enumerate(range(0, max(len(boxes), 1), room)):
        part = boxes[start : start + room]
        last = start + room >= len(boxes)
        left = room - len(part) - len(_GAP)
        said = (Span(_GAP + _cut(note, left), DIM),) if note and last and left > 3 else ()
        yield (*(first if number == 0 else (margin,)), *part, *said)


def _boxes(rows: Sequence[ActualLrp], tasks: Sequence[Task]) -> list[Span]:
    boxes = [Span(glyph(row), color_of(row.process_guid)) for row in rows]
    return [*boxes, *(Span(_TASK, DIM) for _ in tasks)]


def cell_note(cell: Cell, *, is_empty: bool = False) -> str:
    if cell.state == Cell.MISSING:
        return "MISSING"
    if cell.HasField("drain"):
        return "drained" if is_empty else "draining"
    if cell.cordoned:
        return "cordoned"
    return "unhealthy" if cell.unhealthy_reason else ""


def _bar(used_mb: int, total_mb: int) -> str:
    """Draw a memory usage bar, such as `▕████▁▁▁▁▁▁▏ 40%`."""
    share = used_mb / total_mb if total_mb else 0.0
    full = min(round(share * _BAR), _BAR)
    return f"▕{'█' * full}{'▁' * (_BAR - full)}▏{min(round(share * 100), 999):>4}%"


def _unplaced_lines(scene: Scene, width: int) -> Iterable[Line]:
    """Draw all instances and tasks that are not on a cell."""
    rows, tasks = _by_cell(scene).get("", ([], []))
    boxes = _boxes(rows, tasks)
    if not boxes:
        return
    yield (Span(_cut(f"{NOWHERE}  {len(boxes)}", width), DIM),)
    room = width - len(_GAP)
    for start in range(0, len(boxes), room):
        yield (Span(_GAP), *boxes[start : start + room])


def _legend(scene: Scene, width: int) -> Iterable[Line]:
    """Draw the legend: each LRP in its colour with its running count, then the symbols."""
    counts: dict[str, tuple[int, int]] = {}
    for row in scene.instances.values():
        if row.presence == ActualLrp.ORDINARY:
            running, total = counts.get(row.process_guid, (0, 0))
            running += row.state == ActualLrp.RUNNING
            counts[row.process_guid] = (running, total + 1)
    items = [
        Span(_cut(f"■ {one_line(guid)} {running}/{total}", width), color_of(guid))
        for guid, (running, total) in sorted(counts.items())
    ]
    yield from _wrap_items(items, width)
    yield from _wrap_items([Span(each, DIM) for each in LEGEND.split(_GAP)], width)


def _wrap_items(items: Sequence[Span], width: int) -> Iterable[Line]:
    """Lay out items in sequence, wrapping to as many lines as needed."""
    line: list[Span] = []
    used = 0
    for item in items:
        if line and used + len(_GAP) + len(item.text) > width:
            yield tuple(line)
            line, used = [], 0
        if line:
            line.append(Span(_GAP))
            used += len(_GAP)
        line.append(item)
        used += len(item.text)
    if line:
        yield tuple(line)


def _cut(text: str, width: int) -> str:
    return text if len(text) <= width else text[: max(width - 1, 0)] + "…"
