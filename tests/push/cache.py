"""The directory in which these tests retain their downloads and images between runs."""

import fcntl
import hashlib
from collections.abc import Callable
from pathlib import Path

CACHE = (Path(__file__).parents[2] / ".cache" / "push").resolve()


def run_once(step: Callable[..., None], *arguments: str) -> None:
    """Run a step that fills the cache, unless it has already succeeded with these arguments."""
    digest = hashlib.sha256(repr(arguments).encode()).hexdigest()[:16]
    marker = CACHE / "done" / f"{step.__name__}-{digest}"
    if marker.exists():
        return
    marker.parent.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{step.__module__}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not marker.exists():
            step(*arguments)
            marker.touch()
