"""Generates the table of backend features from the reports of `pytest --diegod-backend=NAME`.

The reports are in tests/conformance/reports. They are updated by hand, because a suite takes
minutes.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .markdown import code, table

_REPORTS = Path(__file__).parents[2] / "tests/conformance/reports"
#: The description of each suite, in the order of the table.
_PROMISES = {
    "lifecycle": (
        "A process starts once, its exit status or signal is reported, and its children are stopped"
    ),
    "agent loss": "Killing the cell agent at any moment loses no container and starts none twice",
    "concurrency": "Concurrent calls start no container twice and leak no resources",
    "full cell": "250 containers run at once, and a restarted agent finds and removes them all",
    "output": "Output is captured byte for byte, and is complete when the exit is reported",
    "environment": (
        "Arguments, environment, working directory, user and ports match the definition"
    ),
    "file": "Files that a process wrote can be read, and files outside its container cannot",
    "ownership": "Two cells on one host never touch each other's containers",
    "exec": "Commands can run in a container, as health checks require",
    "interactive exec": (
        "`diegod exec` runs a command in a running container, with or without a terminal"
    ),
    "input": "`task run -i` delivers all standard input to the process, or stops it",
    "terminal": "`task run -it` gives the process a terminal",
    "secret variables": "Secrets are passed as environment variables, and never written to disk",
    "secret files": "Secrets are mounted as in-memory files, and `volume_mounted_files` works",
    "isolation": (
        "Containers have their own files, host name and network, and memory and PID limits"
    ),
    "options": (
        "Container options: init, `/dev/shm`, ulimits, groups, capabilities, read-only root, "
        "volumes, mounts"
    ),
}


def promises() -> str:
    reports = [json.loads(path.read_text()) for path in sorted(_REPORTS.glob("*.json"))]
    names = [code(report["name"]) for report in reports]
    rows = [
        (meaning, *(_shown(report["promises"].get(promise, {})) for report in reports))
        for promise, meaning in _PROMISES.items()
    ]
    return table(("feature", *names), rows)


def _shown(counts: Mapping[str, Any]) -> str:
    """Format a suite's result. Failures are shown too, although they must not be released."""
    proved, others = counts.get("proved", 0), sum(counts.values()) - counts.get("proved", 0)
    if counts.get("failed"):
        return f"{counts['failed']} FAILED"
    if not proved:
        return "no"
    return f"partly ({proved} of {proved + others} tests)" if others else "yes"
