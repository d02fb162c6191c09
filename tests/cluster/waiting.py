"""Waits for external conditions by polling with a timeout, instead of a fixed sleep."""

import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

_LOOK_EVERY_S = 0.05
_PAUSE_MAX_S = 3.0


def until(what: str, look: Callable[[], T], within_s: float = 15.0) -> T:
    """Poll `look`, and return its first truthy result. A timeout error mentions `what`."""
    first = began = time.monotonic()
    give_up = began + within_s
    while not (seen := look()):
        now = time.monotonic()
        assert now < give_up, f"not within {within_s:g} s: {what} (seen: {seen!r})"
        # A poll can be as expensive as the awaited operation, so a long wait polls less often.
        cost = now - began
        time.sleep(max(_LOOK_EVERY_S, cost, min(4 * cost, (now - first) / 4, _PAUSE_MAX_S)))
        began = time.monotonic()
    return seen


def is_alive(pid: int) -> bool:
    """Whether the process exists and is not a zombie."""
    try:
        os.kill(pid, 0)
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (ProcessLookupError, FileNotFoundError):
        return False


def whole_lines(file: Path) -> list[str]:
    """Return the complete lines of a file, or none if the file does not exist yet."""
    text = file.read_text() if file.exists() else ""
    return text.splitlines() if text.endswith("\n") else text.splitlines()[:-1]
