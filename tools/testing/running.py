"""Runs one suite with pytest."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from tools.guard import Guard
from tools.testing.suites import PROGRAMS, Suite

ROOT = Path(__file__).resolve().parents[2]


def run_suite(guard: Guard, suite: Suite | None, arguments: Sequence[str], workers: int) -> int:
    """Return pytest's exit status. Without a suite, the arguments select the tests."""
    # Each run has its own directory: pytest clears the default one, which another run may be using.
    command = [sys.executable, "-m", "pytest", f"--basetemp={guard.directory / 't'}"]
    command += [f"--numprocesses={workers}", "--max-worker-restart=0"]
    if suite is not None:
        command += ["-m", suite.expression]
        if suite.needs_browser:
            guard.run(["sh", "tools/chromium.sh"])
    if suite != PROGRAMS:
        return guard.run([*command, *arguments])
    choice = os.environ.get("PROGRAMS") or "newest"
    for preparation in (["tools.programs", choice], ["tests.images.prefetch"]):
        if status := guard.run([sys.executable, "-m", *preparation]):
            return status
    programs = ROOT / ".cache/programs" / choice / "bin"
    variables = [
        f"PATH={programs}:{os.environ['PATH']}",
        f"CONTAINERS_HELPER_BINARY_DIR={programs}",
    ]
    return guard.run(["env", *variables, "sh", "tools/own_network.sh", *command, *arguments])
