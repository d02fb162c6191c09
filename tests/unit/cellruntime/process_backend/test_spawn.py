"""Two-step start: no command runs before its release, and a failed start reports the reason."""

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.cellruntime.process_backend.records import UserIds
from diegod.cellruntime.process_backend.spawn import CannotRunError, Descriptors, Program, fork

PATH = {"PATH": "/usr/bin:/bin"}


@pytest.fixture
def null() -> Iterator[int]:
    descriptor = os.open(os.devnull, os.O_WRONLY)
    yield descriptor
    os.close(descriptor)


def wait_for_exit(pid: int) -> int:
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def test_forked_child_runs_its_command_only_after_release_is_called(
    tmp_path: Path, null: int
) -> None:
    forked = fork(Program(["touch", "ran"], PATH, str(tmp_path), None), Descriptors(null, null))
    assert not (tmp_path / "ran").exists()
    forked.release()
    assert wait_for_exit(forked.pid) == 0
    assert (tmp_path / "ran").exists()


def test_abandoned_child_never_runs_its_command(tmp_path: Path, null: int) -> None:
    forked = fork(Program(["touch", "ran"], PATH, str(tmp_path), None), Descriptors(null, null))
    forked.abandon()
    assert not (tmp_path / "ran").exists()
    with pytest.raises(ChildProcessError):
        os.waitpid(forked.pid, 0)


def test_child_killed_before_release_can_be_reaped_normally(null: int) -> None:
    forked = fork(Program(["true"], PATH, "/", None), Descriptors(null, null))
    os.kill(forked.pid, signal.SIGKILL)
    os.waitid(os.P_PID, forked.pid, os.WEXITED | os.WNOWAIT)
    forked.release()
    assert wait_for_exit(forked.pid) == -signal.SIGKILL


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        (
            Program(["no-such"], PATH, "/", None),
            "cannot run no-such: executable file not found in PATH (/usr/bin:/bin)",
        ),
        (Program(["/no/such"], PATH, "/", None), "cannot run /no/such: No such file or directory"),
        (Program(["/etc/passwd"], PATH, "/", None), "cannot run /etc/passwd: Permission denied"),
        (
            Program(["true"], PATH, "/no/such", None),
            "cannot run true: working directory /no/such: No such file or directory",
        ),
        (Program(["true", "a\0b"], PATH, "/", None), "cannot run true: Invalid argument"),
    ],
)
def test_failed_start_reports_the_reason_and_leaves_no_child(
    null: int, program: Program, reason: str
) -> None:
    forked = fork(program, Descriptors(null, null))
    with pytest.raises(CannotRunError) as raised:
        forked.release()
    assert str(raised.value) == reason
    with pytest.raises(ChildProcessError):
        os.waitpid(forked.pid, 0)


def test_invalid_uid_fails_the_start(null: int) -> None:
    """Even root cannot switch to uid -1."""
    invalid = UserIds(2**32 - 1, 2**32 - 1, [])
    forked = fork(Program(["true"], PATH, "/", invalid), Descriptors(null, null))
    with pytest.raises(CannotRunError, match="failed to switch user"):
        forked.release()


def test_child_gets_its_own_session_and_default_signals(tmp_path: Path, null: int) -> None:
    """Python ignores SIGPIPE; `yes | head` would never exit if that were inherited."""
    script = "(yes; echo $? >&2) 2>status | head -1; ps -o sid= -p $$ >sid"
    forked = fork(
        Program(["bash", "-c", script], PATH, str(tmp_path), None), Descriptors(null, null)
    )
    forked.release()
    assert wait_for_exit(forked.pid) == 0
    assert (tmp_path / "status").read_text() == "141\n"
    assert int((tmp_path / "sid").read_text()) == forked.pid


def test_child_inherits_no_extra_file_descriptors(tmp_path: Path, null: int) -> None:
    program = Program(["sh", "-c", "ls -l /proc/self/fd >list"], PATH, str(tmp_path), None)
    with open(tmp_path / "ours", "w"):
        forked = fork(program, Descriptors(null, null))
        forked.release()
        wait_for_exit(forked.pid)
    inherited = (tmp_path / "list").read_text()
    assert "/list" in inherited
    assert "/ours" not in inherited
    assert not re.search(r" [3-9]\d* -> pipe:", inherited)  # the gate and the error pipe
