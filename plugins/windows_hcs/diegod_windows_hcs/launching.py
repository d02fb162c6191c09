"""Starts a container's keeper process, and reads whether the container's process started."""

import json
import os
import subprocess
import sys
from pathlib import Path

import diegod
import diegod_windows_hcs
from diegod.contracts.backend import BackendError
from diegod_windows_hcs.keeper import FAULTS, StartUnknownError
from diegod_windows_hcs.records import CANCELLED, HcsFiles

#: Start without a console, and outside the agent's job object, which a service manager may
#: terminate with the agent. Some jobs do not allow a breakaway.
_NO_WINDOW, _BREAKAWAY = 0x08000000, 0x01000000
#: The variables that Windows itself needs. A keeper inherits no others.
_KEPT = ("SYSTEMROOT", "SYSTEMDRIVE", "TEMP", "TMP", "PATH")


def start_program(directory: Path, system_id: str, timeout_s: float) -> int:
    """Start a keeper, and return the pid of the container process that it starts.

    Raise BackendError if the process did not start, or StartUnknownError if that is unknown.
    """
    argv = [sys.executable, "-P", "-S", "-X", "utf8", "-m", "diegod_windows_hcs.keeper"]
    argv += [str(directory.absolute()), system_id, str(timeout_s)]
    keeper = _launch(argv)
    assert keeper.stdout is not None
    with keeper.stdout as output:
        line = output.readline()
        if not line.startswith(b"{"):  # not a reply, but the keeper's error output
            lines = (line + output.read()).decode(errors="replace").strip().splitlines()
            last = (lines or ["no message"])[-1]
            was_claimed = HcsFiles(directory).claim_start(CANCELLED) != CANCELLED
            kind = StartUnknownError if was_claimed else BackendError
            raise kind(f"the monitor process of container {system_id} exited: {last}")
    answer = json.loads(line)
    if "pid" in answer:
        return int(answer["pid"])
    raise FAULTS[answer["fault"]](answer["why"])


def _launch(argv: list[str]) -> "subprocess.Popen[bytes]":
    for flags in (_NO_WINDOW | _BREAKAWAY, _NO_WINDOW):
        try:
            return subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                env=_environment(),
                creationflags=flags,
            )
        except PermissionError:
            continue
    raise BackendError("cannot start the container's monitor process: access is denied")


def _environment() -> dict[str, str]:
    """Return a keeper's environment. It runs with -S, so PYTHONPATH names diegod's packages."""
    homes = [Path(package.__file__ or "").parent.parent for package in (diegod, diegod_windows_hcs)]
    kept = {name: os.environ[name] for name in _KEPT if name in os.environ}
    return {**kept, "PYTHONPATH": os.pathsep.join(map(str, homes))}
