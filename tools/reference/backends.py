"""Which promise holds with which backend: from the reports of `pytest --diegod-backend=NAME`.

They lie in tests/conformance/reports, and are made anew by hand: a suite takes minutes.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .markdown import code, table

_REPORTS = Path(__file__).parents[2] / "tests/conformance/reports"
#: What each suite is about, in its order here.
_PROMISES = {
    "life": "a program is started once, and its end is known: status, signal, all that it started",
    "agent loss": "an agent that is killed at any moment loses nothing, and starts nothing twice",
    "at once": "calls that overlap start nothing twice, and leave nothing behind",
    "full cell": "250 containers run, and the next agent finds and removes them all",
    "output": "output arrives byte for byte, and whole when the end is known",
    "surroundings": "arguments, environment, folder, user and ports are as they were said",
    "file": "files that a program has left can be read, and no others",
    "ownership": "two cells of one host never touch each other's containers",
    "exec": "commands in a container, as health checks run them",
    "beside": "`diegod exec`: programs beside a container's own, also with a terminal",
    "input": "`task run -i`: a program gets all of its input, or is ended",
    "terminal": "`task run -it`",
    "secret variables": "secrets as variables, on no disk",
    "secret files": "secrets as files, on no disk; and files of `volume_mounted_files`",
    "isolation": "own files, host name and network; memory and processes are limited",
    "options": "init, `/dev/shm`, ulimits, groups, capabilities, read-only root, volumes, mounts",
}


def promises() -> str:
    reports = [json.loads(path.read_text()) for path in sorted(_REPORTS.glob("*.json"))]
    names = [code(report["name"]) for report in reports]
    rows = [
        (meaning, *(_shown(report["promises"].get(promise, {})) for report in reports))
        for promise, meaning in _PROMISES.items()
    ]
    return table(("promised", *names), rows)


def _shown(counts: Mapping[str, Any]) -> str:
    """Failures are shown, too: such a report belongs into no release."""
    proved, others = counts.get("proved", 0), sum(counts.values()) - counts.get("proved", 0)
    if counts.get("failed"):
        return f"{counts['failed']} FAILED"
    if not proved:
        return "no"
    return f"yes, but for {others} of {proved + others}" if others else "yes"
