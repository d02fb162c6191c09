"""Runs one suite with pytest."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from tools.guard import Guard
from tools.testing.suites import CGROUP_2, PROGRAMS, QUICK, Suite
from tools.testing.uml import has_only_cgroup_v2, run_in_guest

ROOT = Path(__file__).resolve().parents[2]


def run_suite(guard: Guard, suite: Suite | None, arguments: Sequence[str], workers: int) -> int:
    """Return pytest's exit status. Without a suite, the arguments select the tests."""
    if status := _install_programs(guard, suite):
        return status
    # Each run has its own directory: pytest clears the default one, which another run may be using.
    command = [sys.executable, "-m", "pytest", f"--basetemp={guard.directory / 't'}"]
    command += [f"--numprocesses={workers}", "--max-worker-restart=0"]
    if suite is not None:
        command += ["-m", suite.expression]
        if suite.needs_browser:
            guard.run(["sh", "tools/chromium.sh"])
    if suite == CGROUP_2 and os.geteuid() == 0 and not has_only_cgroup_v2():
        prefetch = [sys.executable, "-m", "tests.cgroup2.prefetch"]
        patience = f"--timeout={suite.timeout_s}"  # system calls are much slower there
        return guard.run(prefetch) or run_in_guest(guard, [*command, patience, *arguments])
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


def _install_programs(guard: Guard, suite: Suite | None) -> int:
    if suite != QUICK:
        return guard.run(["sh", "tools/binaries.sh", "tests"])
    # Only its cluster runs other programs, and that test is skipped without root.
    return guard.run(["sh", "tools/binaries.sh", "demo"]) if os.geteuid() == 0 else 0
