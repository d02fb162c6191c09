"""The parent of an exec process whose background processes may outlive it.

    python exec_parent.py PID_FILE CGROUP_DIRECTORY... -- runc exec --detach ...

Without `--detach`, runc reports the exit status only after every process has closed the output.
This program relays the output until the command exits, and then exits with its status. It starts
for each command, so it imports little. If PID_FILE is empty, the runtime does not detach, and exits
with the command's status.
"""

import ctypes
import fcntl
import os
import select
import signal
import stat
import subprocess
import sys
from contextlib import suppress

_PR_SET_CHILD_SUBREAPER = 36
_READ_BYTES = 1 << 16


def main(pid_file: str, *arguments: str) -> int:
    at = arguments.index("--")
    cgroups, command = arguments[:at], arguments[at + 1 :]
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    runtime, outputs = _start_runtime(command)
    if not pid_file:
        status = _relay_until_exit(runtime.pid, outputs)
    elif not (status := runtime.wait()):
        with open(pid_file) as file:
            status = _relay_until_exit(int(file.read()), outputs)
    for pipe, target in outputs.items():
        if _is_readable(pipe):  # one read returns all that the pipe holds
            _write(target, os.read(pipe, fcntl.fcntl(pipe, fcntl.F_GETPIPE_SZ)))
    for pipe in outputs:
        if not _is_readable(pipe) or os.read(pipe, 1):
            _discard_output(pipe, cgroups)
    return 128 - status if status < 0 else status


def _start_runtime(command: tuple[str, ...]) -> tuple["subprocess.Popen[bytes]", dict[int, int]]:
    """Return its process, and the target of each pipe that has the command's output."""
    (output, stdout), (errors, stderr) = os.pipe(), os.pipe()
    for pipe in (0, stdout, stderr):
        if stat.S_ISFIFO(os.fstat(pipe).st_mode):
            os.fchmod(pipe, 0o666)  # any user of the container may open /dev/stdout
    runtime = subprocess.Popen(command, stdout=stdout, stderr=stderr)
    os.close(stdout)
    os.close(stderr)
    return runtime, {output: 1, errors: 2}


def _relay_until_exit(pid: int, outputs: dict[int, int]) -> int:
    signals, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(wakeup)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.signal(signal.SIGTERM, lambda *_: os.kill(pid, signal.SIGTERM))  # the agent has died
    pipes = {signals, *outputs}
    while not (exited := os.waitpid(pid, os.WNOHANG))[0]:
        for pipe in select.select(pipes, (), ())[0]:
            if not (data := os.read(pipe, _READ_BYTES)):
                pipes.remove(pipe)
            elif pipe != signals:
                _write(outputs[pipe], data)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return os.waitstatus_to_exitcode(exited[1])


def _discard_output(pipe: int, cgroups: tuple[str, ...]) -> None:
    """A write to a pipe without a reader would kill a background process.

    The reader joins their cgroup, so it has their limits and outlives the agent as they do.
    """
    null = subprocess.DEVNULL
    reader = subprocess.Popen(["cat"], stdin=pipe, stdout=null, stderr=null)
    for each in cgroups:
        with suppress(OSError), open(f"{each}/cgroup.procs", "w") as file:
            file.write(str(reader.pid))


def _is_readable(pipe: int) -> bool:
    return bool(select.select([pipe], (), (), 0)[0])


def _write(target: int, data: bytes) -> None:
    with suppress(BrokenPipeError):  # the session has ended, and kills the command
        while data:
            data = data[os.write(target, data) :]


if __name__ == "__main__":
    raise SystemExit(main(*sys.argv[1:]))
