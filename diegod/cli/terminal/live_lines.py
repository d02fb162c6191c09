"""Lines on stderr that are updated in place. Use them only if stderr is a terminal."""

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from rich.live import Live


class LiveLines:
    def __init__(self) -> None:
        self._live: Live | None = None

    def show(self, lines: Sequence[str]) -> None:
        """Replace the lines. Each is cut to one row of the screen."""
        from rich.console import Console  # rich is slow to import
        from rich.live import Live
        from rich.text import Text

        if self._live is None:
            self._live = Live(
                console=Console(stderr=True),
                auto_refresh=False,
                transient=True,
                redirect_stdout=False,
                redirect_stderr=False,
            )
            self._live.start()
            self._live.console.show_cursor()  # the command can exit before it erases the lines
        self._live.update(Text("\n".join(lines), no_wrap=True, overflow="crop"), refresh=True)

    def print(self, message: str) -> None:
        """Print a message above the lines."""
        if self._live is None:
            print(message, file=sys.stderr, flush=True)
        else:
            self._live.console.out(message, highlight=False)

    def erase(self) -> None:
        if self._live is not None:
            self._live.stop()
            self._live = None
