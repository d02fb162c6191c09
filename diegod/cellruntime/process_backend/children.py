"""Manages the supervisor's child processes: reads their output, reaps them, and kills them.

It knows nothing about containers: a child has a sink for its output and a callback for its exit.
"""

import errno
import os
import selectors
import signal
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from diegod.cellruntime.process_backend.processes import ProcessTable, members, process_table
from diegod.cellruntime.process_backend.spawn import Descriptors, Program, fork

#: A callback that receives a child's output: the stream name and the bytes.
Sink = Callable[[str, bytes], None]

_CHUNK = 65536


@dataclass
class ContainerChild:
    pid: int
    sink: Sink
    on_exit: Callable[[int], None]  # called once, with 0–255, after the last byte went to `sink`
    pipes: dict[int, str] = field(default_factory=dict)  # open descriptor -> stream name


def kill_members(table: ProcessTable, leader: int) -> list[int]:
    """Send SIGKILL to a session's processes and their descendants, and return their pids."""
    living = members(table, leader)
    if living:
        with suppress(ProcessLookupError, PermissionError):
            # also reaches processes forked since the table was read
            os.killpg(leader, signal.SIGKILL)
    for pid in living:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, signal.SIGKILL)
    return living


class Children:
    def __init__(self, selector: selectors.BaseSelector) -> None:
        self._selector = selector
        self._children: dict[int, ContainerChild] = {}

    def start(
        self,
        program: Program,
        sink: Sink,
        on_exit: Callable[[int], None],
        streams: tuple[str, str] = ("stdout", "stderr"),
        before_run: Callable[[int], None] = lambda pid: None,
        stdin: int | None = None,
        terminal: int | None = None,
    ) -> int:
        """Start a process and return its pid. Call `before_run` with the pid before the command
        runs.

        Two streams with the same name share one pipe, which preserves their order. The caller still
        owns `stdin`. If `stdin` is a terminal, it is used for all three streams; `terminal` is then
        its master side, and is closed when the process exits.
        """
        if stdin is not None and terminal is not None:
            pipes = {terminal: streams[0]}
            ends: dict[str, int] = {}
            descriptors = Descriptors(stdin, stdin, stdin, is_terminal=True)
        else:
            pipes, ends = _open_pipes(streams)
            descriptors = Descriptors(ends[streams[0]], ends[streams[1]], stdin)
        try:
            pid = _spawn(program, descriptors, before_run)
        except BaseException:
            _close_all(pipes)
            raise
        finally:
            _close_all(ends.values())
        child = ContainerChild(pid, sink, on_exit, pipes)
        self._children[pid] = child
        for pipe in pipes:
            self._selector.register(
                pipe, selectors.EVENT_READ, lambda _, p=pipe: self._read(child, p)
            )
        return pid

    def start_with_streams(
        self, program: Program, streams: Descriptors, on_exit: Callable[[int], None]
    ) -> int:
        """Start a process with streams that the caller provides, and return its pid."""
        pid = _spawn(program, streams, lambda pid: None)
        self._children[pid] = ContainerChild(pid, lambda stream, data: None, on_exit)
        return pid

    def reap(self) -> None:
        """Reap every exited child, and kill the processes that remain in its session."""
        table: ProcessTable = {}
        for pid, status in _exited_children(self._children):
            child = self._children.pop(pid, None)
            if child is not None:
                # Kill before reaping, which frees the pid for reuse. One table serves all children
                # that exited together, and adopted orphans do not need one.
                table = table or process_table()
                kill_members(table, pid)
            exit_status = _exit_status(os.waitpid(pid, 0)[1]) if status is None else status
            if child is not None:
                self._drain(child)
                child.on_exit(exit_status)

    def _read(self, child: ContainerChild, pipe: int) -> bool:
        """Read one chunk. Return False if no more data is available now."""
        try:
            data = os.read(pipe, _CHUNK)
        except BlockingIOError:
            return False
        except OSError as error:
            if error.errno != errno.EIO:  # EIO means that the terminal's other side is closed
                raise
            data = b""
        if data:
            child.sink(child.pipes[pipe], data)
            return True
        self._forget(child, pipe)
        return False

    def _drain(self, child: ContainerChild) -> None:
        """Read the remaining output, without waiting for other processes that hold the pipe."""
        for pipe in list(child.pipes):
            while self._read(child, pipe):
                pass
            if pipe in child.pipes:
                self._forget(child, pipe)

    def _forget(self, child: ContainerChild, pipe: int) -> None:
        self._selector.unregister(pipe)
        os.close(pipe)
        del child.pipes[pipe]


def _open_pipes(streams: tuple[str, str]) -> tuple[dict[int, str], dict[str, int]]:
    """Return the stream name for each read end, and the write end for each stream name."""
    ours: dict[int, str] = {}
    theirs: dict[str, int] = {}
    for stream in dict.fromkeys(streams):
        reading, writing = os.pipe()
        os.set_blocking(reading, False)
        ours[reading] = stream
        theirs[stream] = writing
    return ours, theirs


def _close_all(descriptors: Iterable[int]) -> None:
    for descriptor in descriptors:
        os.close(descriptor)


def _spawn(program: Program, streams: Descriptors, before_run: Callable[[int], None]) -> int:
    forked = fork(program, streams)
    try:
        before_run(forked.pid)
    except BaseException:
        forked.abandon()
        raise
    forked.release()
    return forked.pid


def _exited_children(known: Mapping[int, ContainerChild]) -> Iterator[tuple[int, int | None]]:
    """Yield (pid, exit status) for each exited child. The status is None if it is not reaped.

    On systems with `waitid`, this function reaps nothing and also yields adopted orphans. The
    caller must then reap each child before it requests the next one.
    """
    if not hasattr(os, "waitid"):  # macOS before Python 3.13
        for pid in list(known):
            ended, status = os.waitpid(pid, os.WNOHANG)
            if ended:
                yield pid, _exit_status(status)
        return
    with suppress(ChildProcessError):
        while seen := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            yield seen.si_pid, None


def _exit_status(status: int) -> int:
    """Convert a wait status to an exit status: 0–255, with 128+n for signal n."""
    code = os.waitstatus_to_exitcode(status)
    return 128 - code if code < 0 else code
