"""Counts task starts independently of diegod, from a shared file or from conmon's logs.

On the exec backend, a task appends a line to a file on the host. Containers of other backends
cannot do that, so their first line of output is read from the log that their supervisor writes.
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from diegod.contracts.log_format import LOG_FILE
from diegod.dev.layout import Layout
from diegod.dev.verify.tally import CountedStart

#: Builds the line (guid, attempt, cell, boot id, time) first, so that it needs only one write.
_FIND_OUT = (
    "boot=$(cat /proc/sys/kernel/random/boot_id 2>/dev/null || echo -); at=$(date +%s); "
    'line="$DIEGOD_TASK_GUID $DIEGOD_ATTEMPT $DIEGOD_CELL_ID $boot $at"; '
)
#: A complete line of standard output in the container log format.
_LOG_LINE = re.compile(r"^\S+ stdout F (.*)$", re.MULTILINE)


class StartCounter(Protocol):
    def script(self, work_s: float) -> str:
        """Return the task's shell script, which writes one line and then simulates a workload."""

    def starts(self) -> list[CountedStart]:
        """Return all task starts on all cells, in no particular order."""

    def close(self) -> None:
        """Stop counting starts."""


def start_counter_of(layout: Layout, run: str) -> StartCounter:
    return InFile(layout.directory, run) if layout.runs_processes else InLogs(layout, run)


class InFile:
    """Counts starts in one shared file, to which each task appends a line in a single write."""

    def __init__(self, directory: Path, run: str) -> None:
        self._path = directory / f"{run}.lines"
        self._path.touch(mode=0o600)

    def script(self, work_s: float) -> str:
        where = str(self._path).replace("'", "'\\''")
        # A task that starts after the run must not recreate the file.
        write = f"[ ! -e '{where}' ] || echo \"$line\" >> '{where}'"
        return f"{_FIND_OUT}{write}; sleep {work_s:.1f}"

    def starts(self) -> list[CountedStart]:
        return _read(self._path.read_text(errors="replace").splitlines())

    def close(self) -> None:
        self._path.unlink(missing_ok=True)


class InLogs:
    """Counts starts from the container logs, which outlive the containers."""

    def __init__(self, layout: Layout, run: str) -> None:
        self._folders = [layout.part_dir(part) / "data" for part in layout.of_role("cell")]
        self._prefix = f"t-{run}-"

    def script(self, work_s: float) -> str:
        return f'{_FIND_OUT}echo "$line"; sleep {work_s:.1f}'

    def starts(self) -> list[CountedStart]:
        lines: list[str] = []
        for folder in self._folders:
            for handle in sorted(self._handles(folder)):
                lines += _LOG_LINE.findall(self._log(folder, handle))
        return _read(lines)

    def close(self) -> None:
        """Do nothing, because the cells delete their logs after the retention period."""

    def _handles(self, data: Path) -> set[str]:
        """Return the handles of the run's existing and removed containers on one cell."""
        here = data.glob(f"containers/{self._prefix}*/{LOG_FILE}")
        kept = data.glob(f"logs/{self._prefix}*.log")
        return {*(path.parent.name for path in here), *(path.stem for path in kept)}

    def _log(self, data: Path, handle: str) -> str:
        """Read the live or the retained log, since the cell can destroy the container any time."""
        here, kept = data / "containers" / handle / LOG_FILE, data / "logs" / f"{handle}.log"
        for path in (kept, here, kept):
            with suppress(FileNotFoundError):
                return path.read_text(errors="replace")
        return ""


def _read(lines: Iterable[str]) -> list[CountedStart]:
    return [start for start in map(CountedStart.of_line, lines) if start is not None]
