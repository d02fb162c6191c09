"""Shows the progress of a command's services and jobs on stderr, with one line for each.

On a terminal, the lines are updated in place until all workloads have finished. Other messages are
printed above them. Elsewhere, each change is a new line.
"""

import shutil
from collections import deque
from dataclasses import dataclass

from diegod.cli.terminal.live_lines import LiveLines
from diegod.models.hints.printable import one_line

_DETAILS_MAX = 20  # for each workload
_WORKING, _DONE, _FAILED, _UNKNOWN = "…", "✔", "✘", "-"


@dataclass
class _Line:
    since_s: float
    text: str = ""
    mark: str = _WORKING
    took_s: float = 0.0

    def __str__(self) -> str:
        took = f"  ({self.took_s:.1f} s)" if self.took_s >= 0.1 else ""
        return f" {self.mark} {self.text}{took}"


class ProgressLines:
    def __init__(self) -> None:
        self._lines: dict[str, _Line] = {}  # by workload, while one of them is in progress
        self._live = LiveLines()
        self._printed: dict[str, str] = {}
        self._details: dict[str, deque[str]] = {}
        self._failed: list[str] = []

    def say(self, message: str) -> None:
        self._live.print(message)

    def remember(self, name: str, detail: str) -> None:
        """Store a line that is printed only if this workload fails."""
        self._details.setdefault(name, deque(maxlen=_DETAILS_MAX)).append(detail)

    def failure_details(self) -> list[str]:
        return [line for name in self._failed for line in self._details.pop(name, ())]

    def update(
        self, name: str, text: str, now: float, *, is_over: bool, has_failed: bool, in_place: bool
    ) -> None:
        if has_failed:
            self._failed.append(name)
        if not in_place:
            if text and not has_failed and (is_over or self._printed.get(name) != text):
                self.say(one_line(text))  # the error follows a failure
            self._printed[name] = text
            return
        line = self._lines.setdefault(name, _Line(now))
        line.text = one_line(text) or line.text
        if not text:
            line.mark = _UNKNOWN
        elif is_over:
            line.mark, line.took_s = _FAILED if has_failed else _DONE, now - line.since_s
        lines = [*self._lines.values()]
        if any(each.mark == _WORKING for each in lines):
            rows = max(2, shutil.get_terminal_size().lines - 2)
            self._live.show([*_fitting(lines, rows), ""])  # an error then starts on a new row
        else:
            self._live.erase()
            self._lines = {}
            self.say("\n".join(map(str, lines)))


def _fitting(lines: list[_Line], rows: int) -> list[str]:
    """Limit the lines to the screen, because the cursor cannot reach one that has scrolled off."""
    if len(lines) <= rows:
        return [*map(str, lines)]
    shown = sorted(lines, key=lambda each: each.mark == _DONE)[: rows - 1]
    return [*map(str, shown), f"   and {len(lines) - len(shown)} more"]
