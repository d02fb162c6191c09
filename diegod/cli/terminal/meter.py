"""A progress line that is overwritten in place. It is shown only on a terminal."""

import sys
from types import TracebackType

from diegod.cli.terminal.live_lines import LiveLines


class Meter:
    """A progress line on stderr, which is erased when the context exits."""

    def __init__(self, *, quiet: bool) -> None:
        self._is_seen = sys.stderr.isatty() and not quiet
        self._line, self._live = "", LiveLines()

    def show(self, line: str) -> None:
        """Update the line, or erase it if the text is empty."""
        if not line:
            self._live.erase()
        elif self._is_seen and line != self._line:
            self._live.show([line])
        self._line = line

    def __enter__(self) -> "Meter":
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.show("")
