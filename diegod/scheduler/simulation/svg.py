"""Draws a simulated cluster as an SVG image: the zones, and each cell's memory use by LRP."""

from collections import Counter
from collections.abc import Iterator
from html import escape
from zlib import crc32

from diegod.scheduler.simulation.description import PLENTY_MB
from diegod.scheduler.simulation.outcome import Outcome

_BAR, _HEIGHT, _GAP, _ROW = 12, 80, 3, 60  # three sizes in pixels, and the cells per row
_TITLE = 22
_APPS_MAX = 40  # LRPs drawn separately on a cell; the rest form one grey segment


def svg(outcome: Outcome) -> str:
    width = _ROW * (_BAR + _GAP) + _GAP
    y, shapes = 0, []
    for zone, cells in _zones(outcome).items():
        shapes.append(f'<text x="{_GAP}" y="{y + 16}">{escape(zone)} ({len(cells)})</text>')
        y += _TITLE
        for number, row in enumerate(cells):
            x = _GAP + number % _ROW * (_BAR + _GAP)
            top = y + number // _ROW * (_HEIGHT + _GAP)
            shapes += _cell(outcome, row, x, top)
        y += -(-len(cells) // _ROW) * (_HEIGHT + _GAP)
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{max(y, 1)}"'
    return "\n".join([f'{head} font-family="sans-serif" font-size="13">', *shapes, "</svg>", ""])


def _zones(outcome: Outcome) -> dict[str, list[int]]:
    zones: dict[str, list[int]] = {}
    for row, cell in enumerate(outcome.cells.cells):
        zones.setdefault(cell.zone, []).append(row)
    return zones


def _cell(outcome: Outcome, row: int, x: int, top: int) -> Iterator[str]:
    """Draw one cell from the bottom up: its existing load, then the placements, largest first."""
    total = outcome.cells.rows.memory_mb_total[row]
    used = total - outcome.cells.rows.memory_mb_free[row]
    placed = outcome.placed_mb.get(row, Counter())
    count = outcome.cells.booked[row]
    title = f"{outcome.cells.cell_ids[row]}: {used} of {total} MB, {count} placed"
    if total >= PLENTY_MB:
        title, total = title.replace(f" of {total}", ""), max(used, 1)
    yield f"<g><title>{escape(title)}</title>"
    yield f'<rect x="{x}" y="{top}" width="{_BAR}" height="{_HEIGHT}" fill="#eee"/>'
    shown = placed.most_common(_APPS_MAX)
    parts = [("#999", used - sum(memory_mb for _, memory_mb in shown))]
    parts += [(_color(guid), memory_mb) for guid, memory_mb in shown]
    ground = float(top + _HEIGHT)
    for color, memory_mb in parts:
        height = _HEIGHT * memory_mb / max(total, 1)
        ground -= height
        if height > 0:
            yield (
                f'<rect x="{x}" y="{ground:.2f}" width="{_BAR}" height="{height:.2f}" '
                f'fill="{color}"/>'
            )
    yield "</g>"


def _color(guid: str) -> str:
    return f"hsl({crc32(guid.encode()) % 360} 60% 55%)"
