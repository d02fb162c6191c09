"""Monitors one container: starts its process, writes its log, and records its exit status.

    python -m diegod_windows_hcs.keeper DIRECTORY SYSTEM_ID TIMEOUT_S

An agent can be replaced while containers run, and Windows retains neither a process's output nor
its exit code for a later reader. So each container has a keeper process, which the agent starts but
does not supervise. The keeper sends the agent one line: either that the process is running, or why
it failed to start.
"""

import json
import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound
from diegod.contracts.log_format import LOG_FILE
from diegod_windows_hcs import documents, exits
from diegod_windows_hcs.dll import computecore, kernel
from diegod_windows_hcs.output import Log
from diegod_windows_hcs.paths import in_container
from diegod_windows_hcs.records import HcsFiles, ProgramCall
from diegod_windows_hcs.results import UNKNOWN, HostServiceError, start_error


class StartUnknownError(Exception):
    """It is unknown whether the process has run. A BackendError would mean that it has not."""


#: The exception for each fault name that is sent to the agent.
FAULTS: Mapping[str, type[Exception]] = {
    "not found": ProgramNotFound,
    "not executable": ProgramNotExecutable,
    "not run": BackendError,
    "unknown": StartUnknownError,
}
#: How long to wait for the remaining output of the process and its children.
_OUTPUT_DRAIN_S = 1.0


def main() -> None:
    directory, system_id, timeout_s = Path(sys.argv[1]), sys.argv[2], float(sys.argv[3])
    files = HcsFiles(directory)
    this = kernel.WindowsProcess.find(os.getpid())
    assert this is not None
    who = f"{this.pid} {this.started}"
    if files.claim_start(who) != who:
        _report(
            {"why": "another agent has cancelled the start of this container", "fault": "not run"}
        )
        return
    # safe once the start is claimed
    sys.stderr = (files.hcs_dir / "keeper.log").open("w", encoding="utf-8")
    record = files.record
    if record is None or record.program is None:
        return  # destroyed in the meantime
    log = Log(directory / LOG_FILE)
    try:
        program = start(system_id, record.program, timeout_s)
    except BackendError as error:
        if isinstance(error, HostServiceError) and error.code in UNKNOWN:
            with suppress(BackendError):  # the next `inspect` retries
                computecore.terminate(system_id, timeout_s)
            _report({"why": str(error), "fault": "unknown"})
        else:
            files.write_start_error(str(error))
            _report({"why": str(error), "fault": _fault(error)})
        return
    files.write_pid(program.pid)
    _report({"pid": program.pid})
    _monitor(program, log, system_id, files, timeout_s)


def start(system_id: str, program: ProgramCall, timeout_s: float) -> computecore.RunningProgram:
    """Start a process. On failure, raise a BackendError that names the cause."""
    document = documents.process(program.argv, program.env, program.working_dir, program.user)
    try:
        return computecore.run(system_id, document, timeout_s)
    except HostServiceError as error:
        working_dir = in_container(program.working_dir)
        raise start_error(error, program.argv[0], program.user, working_dir) from None


def _monitor(
    program: computecore.RunningProgram,
    log: Log,
    system_id: str,
    files: HcsFiles,
    timeout_s: float,
) -> None:
    readers = [
        computecore.collect(program.stdout, lambda data: log.write("stdout", data)),
        computecore.collect(program.stderr, lambda data: log.write("stderr", data)),
    ]
    code = program.exit_code()
    assert code is not None
    for reader in readers:
        reader.join(_OUTPUT_DRAIN_S)
    computecore.terminate(system_id, timeout_s)  # a container stops when its main process exits
    for pipe, reader in zip((program.stdout, program.stderr), readers, strict=True):
        reader.join(_OUTPUT_DRAIN_S)
        pipe.finish()
        reader.join()
    log.close()
    with suppress(FileNotFoundError):  # destroyed in the meantime
        files.write_exit(exits.exit_from_code(code, files.signal).status)


def _fault(error: BackendError) -> str:
    return next(name for name, kind in FAULTS.items() if isinstance(error, kind))


def _report(answer: Mapping[str, object]) -> None:
    """Send the keeper's only message and close stdout. The agent may have died."""
    with suppress(OSError):
        print(json.dumps(answer), flush=True)
    with suppress(OSError):
        sys.stdout.close()


if __name__ == "__main__":
    main()
