"""Runs an additional command in a container, with an output limit and a timeout."""

import asyncio
import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import ExecResult
from diegod.oci import bundle, config_file, processes, procfs
from diegod.oci.runtime import last_error

from diegod_runc.runc import Runc

OUTPUT_MAX = 64 * 1024
_REAP_TIMEOUT_S = 2.0


async def execute(
    runc: Runc,
    handle: str,
    bundle_dir: Path,
    argv: Sequence[str],
    env: Mapping[str, str],
    timeout_s: float,
) -> ExecResult:
    """Run a command with the user, privileges and working directory of the main process.

    `bundle_dir` is the container's bundle.
    """
    exec_dir = Path(tempfile.mkdtemp(prefix="exec-", dir=config_file.real_directory(bundle_dir)))
    try:
        main = config_file.process(bundle_dir)
        process_spec = exec_dir / "process.json"
        process_spec.write_text(json.dumps(bundle.exec_process(main, argv, env)))
        result = await _run(runc, handle, process_spec, exec_dir / "runc.log", timeout_s)
        if result.status != 0 and (message := last_error(exec_dir / "runc.log")):
            raise runc.error(message, argv[0])
        return result
    finally:
        shutil.rmtree(exec_dir, ignore_errors=True)  # `destroy` may already have removed it


async def _run(
    runc: Runc, handle: str, process_spec: Path, log: Path, timeout_s: float
) -> ExecResult:
    reading, writing = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    os.set_blocking(writing, True)
    try:
        child = runc.spawn_exec(handle, process_spec, log, writing)
        os.close(writing)
        status, output = await _collect_result(child, reading, timeout_s)
    finally:
        os.close(reading)
    return ExecResult(status, output)


async def _collect_result(
    child: "subprocess.Popen[bytes]", reading: int, timeout_s: float
) -> tuple[int, bytes]:
    output = bytearray()
    loop = asyncio.get_running_loop()
    loop.add_reader(reading, _read_available, reading, output)
    try:
        async with asyncio.timeout(timeout_s):
            status = await processes.wait_for_exit(child)
        while _read_available(reading, output):  # output written just before the exit
            continue
        return status, bytes(output)
    except BaseException:  # including cancellation: the command must not keep running
        await kill_exec(child)
        raise
    finally:
        loop.remove_reader(reading)


def _read_available(reading: int, output: bytearray) -> bool:
    """Read the available output, and store it up to the limit. Return False if there was none."""
    try:
        part = os.read(reading, OUTPUT_MAX)
    except BlockingIOError:
        return False
    if not part:
        asyncio.get_running_loop().remove_reader(reading)  # at EOF, it would stay readable forever
    output += part[: OUTPUT_MAX - len(output)]
    return bool(part)


async def kill_exec(child: "subprocess.Popen[bytes]") -> None:
    """Kill the descendants of `runc exec`, and wait for runc to exit.

    All are stopped before any is killed, because the children of a dead parent could no longer be
    found. runc then gets a moment to reap its child: a zombie would delay the container's exit
    until the host's init reaps it.
    """
    stopped: dict[int, procfs.Process] = {}
    while new := [one for one in procfs.descendants(child.pid) if one.pid not in stopped]:
        for process in new:
            process.signal(signal.SIGSTOP)
            stopped[process.pid] = process
    for process in stopped.values():
        process.signal(signal.SIGKILL)
    if not stopped:  # runc has not started the command yet
        child.kill()
    with suppress(TimeoutError):  # in Python 3.11.2, `asyncio.timeout` fails in a cancelled task
        await asyncio.wait_for(processes.wait_for_exit(child), _REAP_TIMEOUT_S)
        return
    child.kill()
    await processes.wait_for_exit(child)
