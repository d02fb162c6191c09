"""Child processes: complete output, exit statuses, and cleanup of their sessions."""

import os
import selectors
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from diegod.cellruntime.process_backend.children import Children, kill_members
from diegod.cellruntime.process_backend.processes import find, members, process_table
from diegod.cellruntime.process_backend.spawn import CannotRunError, Program


def shell(script: str) -> Program:
    return Program(["/bin/sh", "-c", script], {"PATH": "/usr/bin:/bin"}, "/", None)


class ChildrenHarness:
    """`Children` on a selector that the test drives manually."""

    def __init__(self) -> None:
        self.selector = selectors.DefaultSelector()
        self.children = Children(self.selector)
        self.output: list[tuple[str, bytes]] = []
        self.statuses: list[int] = []

    def start(self, script: str, streams: tuple[str, str] = ("stdout", "stderr")) -> int:
        return self.children.start(
            shell(script), lambda *chunk: self.output.append(chunk), self.statuses.append, streams
        )

    def output_of(self, stream: str) -> bytes:
        return b"".join(data for name, data in self.output if name == stream)

    def until(self, condition: Callable[[], object]) -> None:
        give_up = time.monotonic() + 10
        while not condition():
            assert time.monotonic() < give_up
            for key, events in self.selector.select(0.01):
                key.data(events)
            self.children.reap()


@pytest.fixture
def harness() -> Iterator[ChildrenHarness]:
    harness = ChildrenHarness()
    yield harness
    assert dict(harness.selector.get_map()) == {}, "every pipe was closed"
    harness.selector.close()


def test_all_output_is_delivered_before_the_exit(harness: ChildrenHarness) -> None:
    harness.start("seq 5000; echo over >&2; exit 3")
    harness.until(lambda: harness.statuses)
    assert harness.statuses == [3]
    assert harness.output_of("stdout") == b"".join(b"%d\n" % n for n in range(1, 5001))
    assert harness.output_of("stderr") == b"over\n"


def test_shared_pipe_preserves_the_order_of_stdout_and_stderr(harness: ChildrenHarness) -> None:
    harness.start("for n in 1 2 3; do echo out$n; echo err$n >&2; done", ("both", "both"))
    harness.until(lambda: harness.statuses)
    assert harness.output_of("both") == b"out1\nerr1\nout2\nerr2\nout3\nerr3\n"


def test_killed_child_exits_with_128_plus_the_signal_number(harness: ChildrenHarness) -> None:
    pid = harness.start("sleep 60")
    os.kill(pid, signal.SIGTERM)
    harness.until(lambda: harness.statuses)
    assert harness.statuses == [128 + signal.SIGTERM]


def test_remaining_session_members_are_killed_when_the_child_exits(
    harness: ChildrenHarness,
) -> None:
    harness.start("sleep 60 & echo $!; exit 0")
    harness.until(lambda: harness.statuses)
    left = int(harness.output_of("stdout"))
    harness.until(lambda: (process := find(left)) is None or process.zombie)


def test_closing_output_is_not_reported_as_an_exit(harness: ChildrenHarness) -> None:
    pid = harness.start("exec >&- 2>&-; sleep 0.3; exit 4")
    harness.until(lambda: not harness.selector.get_map())
    assert harness.statuses == []
    assert find(pid) is not None
    harness.until(lambda: harness.statuses)
    assert harness.statuses == [4]


def test_failed_start_leaves_no_process(harness: ChildrenHarness) -> None:
    seen: list[int] = []
    with pytest.raises(CannotRunError):
        harness.children.start(
            Program(["/no/such"], {}, "/", None), print, print, before_run=seen.append
        )
    assert find(seen[0]) is None


def test_command_does_not_run_if_its_pid_cannot_be_recorded(harness: ChildrenHarness) -> None:
    seen: list[int] = []

    def disk_is_full(pid: int) -> None:
        seen.append(pid)
        raise OSError("disk full")

    with pytest.raises(OSError, match="disk full"):
        harness.children.start(shell("echo ran"), print, print, before_run=disk_is_full)
    assert find(seen[0]) is None


def test_kill_reaches_children_that_left_the_session(harness: ChildrenHarness) -> None:
    pid = harness.start("setsid sleep 60 & echo started; wait")
    harness.until(lambda: b"started" in harness.output_of("stdout"))
    harness.until(lambda: len(kill_members(process_table(), pid)) < 1)
    harness.until(lambda: harness.statuses)
    assert harness.statuses == [128 + signal.SIGKILL]
    assert members(process_table(), pid) == []
