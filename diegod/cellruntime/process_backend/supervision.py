"""The process supervisor's request handlers and background work.

The supervisor holds no state except its children. All state that must outlive it is in files
(`records`), which agents read directly. `supervisor` starts the supervisor process, and
`line_server` handles its socket.
"""

import base64
import math
import os
import selectors
import signal
import socket
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from diegod.cellruntime.process_backend.children import Children, kill_members
from diegod.cellruntime.process_backend.cri_log import CriLog
from diegod.cellruntime.process_backend.line_server import (
    AgentConnection,
    LineServer,
    Reply,
    Request,
)
from diegod.cellruntime.process_backend.processes import ProcessTable, process_table
from diegod.cellruntime.process_backend.program_input import ProgramInput
from diegod.cellruntime.process_backend.records import (
    ContainerFiles,
    Launch,
    ProcessRecord,
    container_files,
    handles,
)
from diegod.cellruntime.process_backend.spawn import CannotRunError, Descriptors, Program
from diegod.world.clock import Clock

_KILL_EVERY_S = 0.02
_KILL_FOR_S = 10.0
_EXEC_OUTPUT_MAX = 64 * 1024


class RequestRejectedError(Exception):
    """The request is invalid in this state; the message is sent to the agent."""


@dataclass
class RunningContainer:
    """A container whose main process is a running child of this supervisor."""

    handle: str
    files: ContainerFiles
    log: CriLog
    waiting: list[Reply] = field(default_factory=list)
    pid: int = 0  # 0 only while it is being started
    stdin_input: ProgramInput | None = None

    def close(self) -> None:
        self.log.close()
        if self.stdin_input is not None:
            self.stdin_input.close()


@dataclass
class Execution:
    """An exec process: an additional process in a running container."""

    handle: str
    client: AgentConnection
    reply: Reply
    deadline: float = math.inf
    output: bytearray = field(default_factory=bytearray)
    timed_out: bool = False
    pid: int = 0


@dataclass
class ContainerTeardown:
    """A container that is being destroyed. It is killed repeatedly until no process remains."""

    leaders: list[int]  # sessions whose members must be gone
    deadline: float
    waiting: list[Reply] = field(default_factory=list)


class ContainerSupervisor:
    def __init__(
        self, directory: Path, listener: socket.socket, clock: Clock, idle_s: float
    ) -> None:
        self._directory = directory
        self._clock = clock
        self._idle_s = idle_s
        self._selector = selectors.DefaultSelector()
        self._server = LineServer(self._selector, listener, self._on_request, self._on_gone)
        self._children = Children(self._selector)
        self._running: dict[str, RunningContainer] = {}
        self._executions: list[Execution] = []
        self._teardowns: dict[str, ContainerTeardown] = {}
        self._sweeping: list[Reply] = []
        self._idle_since: float | None = clock.monotonic()
        self._child_exited = False
        self._done = False
        self._requests: Mapping[str, Callable[[AgentConnection, Request, Reply], None]] = {
            "start": self._start,
            "start with input": self._start,  # supervisors of earlier releases reject this name
            "end input": self._end_input,
            "resize": self._resize,
            "wait": self._wait,
            "signal": self._signal,
            "reopen": self._reopen,
            "exec": self._exec,
            "beside": self._start_interactive,
            "signal beside": self._signal_interactive,
            "end beside": self._kill_interactive,
            "end strays": self._kill_strays,
            "destroy": self._destroy,
            "sweep": self._sweep,
        }

    def serve(self) -> None:
        """Run the event loop until the idle timeout expires or a `sweep` request has finished."""
        self._watch_children()
        while not self._done:
            for key, events in self._selector.select(self._select_timeout_s()):
                key.data(events)
            # Reap only after the loop: reaping closes pipes that may have events in this batch.
            if self._child_exited:
                self._child_exited = False
                self._children.reap()
            self._tick(self._clock.monotonic())

    # Request handlers. Each replies immediately, or stores `reply` for later.

    def _on_request(self, client: AgentConnection, request: Request) -> None:
        reply = client.reply_to(request)
        try:
            self._requests[request["op"]](client, request, reply)
        except CannotRunError as rejection:
            reply(error=str(rejection), fault=rejection.fault)
        except (RequestRejectedError, OSError) as rejection:
            reply(error=str(rejection))
        # A bug in one handler must not kill the parent of every container.
        except Exception as error:
            traceback.print_exc()
            reply(error=f"{type(error).__name__}: {error}")

    def _start(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        handle = request["handle"]
        files = container_files(self._directory, handle)
        launch = files.launch
        if launch is None or handle in self._teardowns:
            raise RequestRejectedError(f"container {handle} does not exist: prepare it first")
        if files.process is not None or handle in self._running:
            raise RequestRejectedError(
                f"container {handle} has been started before and cannot start twice"
            )
        running = RunningContainer(handle, files, CriLog(Path(launch.log), self._clock.wall))
        try:
            stdin_input = running.stdin_input = ProgramInput.of(
                self._selector, files.stdin_fifo, launch
            )
            running.pid = self._children.start(
                _program(launch, launch.argv, {}),
                sink=lambda stream, data: _log(running, stream, data),
                on_exit=lambda status: self._on_exit(running, status),
                before_run=lambda pid: _record_process(files, pid),
                stdin=None if stdin_input is None else stdin_input.stdin,
                terminal=None if stdin_input is None else stdin_input.terminal,
            )
        except BaseException as error:
            running.close()
            if isinstance(error, CannotRunError):
                files.forget_process()
            raise
        if stdin_input is not None:
            stdin_input.close_child_end()
        self._running[handle] = running
        reply()

    def _end_input(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        """Close a container's input, because all of it has been sent."""
        running = self._running.get(request["handle"])
        if running is not None and running.stdin_input is not None:
            running.stdin_input.end()
        reply()

    def _resize(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        running = self._running.get(request["handle"])
        if running is not None and running.stdin_input is not None:
            running.stdin_input.resize(request["rows"], request["columns"])
        reply()

    def _wait(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        running = self._running.get(request["handle"])
        if running is None:
            reply(known=False)
        else:
            running.waiting.append(reply)

    def _signal(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        files = container_files(self._directory, request["handle"])
        process = files.process
        if process is not None and process.runs():
            _send_signal(files.launch, process.pid, request["signal"])
        reply()

    def _reopen(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        running = self._running.get(request["handle"])
        if running is not None:
            running.log.reopen()
        reply()

    def _exec(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        handle = request["handle"]
        launch = self._running_launch(handle)
        deadline = self._clock.monotonic() + request["timeout_s"]
        execution = Execution(handle, client, reply, deadline)
        execution.pid = self._children.start(
            _program(launch, request["argv"], request["env"]),
            sink=lambda _, data: _append_output(execution, data),
            on_exit=lambda status: self._on_execution_exit(execution, status),
            streams=("output", "output"),
        )
        self._executions.append(execution)

    def _start_interactive(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        """Start an interactive exec process on the file descriptors that came with the request.

        Each connection runs one such process. The client gets two replies: one when the process has
        started, and one when it has exited.
        """
        streams = client.take_descriptors()
        try:
            handle = request["handle"]
            execution = Execution(handle, client, reply)
            stdin, stdout, stderr = streams
            execution.pid = self._children.start_with_streams(
                _program(self._running_launch(handle), request["argv"], request["env"]),
                Descriptors(stdout, stderr, stdin, request["is_terminal"]),
                on_exit=lambda status: self._on_execution_exit(execution, status),
            )
            self._executions.append(execution)
        finally:
            for each in streams:
                os.close(each)
        reply(status=None)

    def _signal_interactive(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        for execution in self._executions:
            if execution.client is client:
                launch = container_files(self._directory, execution.handle).launch
                _send_signal(launch, execution.pid, request["signal"])
        reply()

    def _kill_interactive(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        self._on_gone(client)
        reply()

    def _kill_strays(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        """Kill the exec processes of earlier agents, whose results no client will read."""
        for execution in self._executions:
            if execution.client is not client:
                kill_members(process_table(), execution.pid)
        reply()

    def _running_launch(self, handle: str) -> Launch:
        """Return a container's launch record. Reject the request if it is not running."""
        files = container_files(self._directory, handle)
        launch, process = files.launch, files.process
        if launch is None or process is None or not process.runs():
            raise RequestRejectedError(f"container {handle} is not running")
        return launch

    def _destroy(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        self._start_destroying(request["handle"]).waiting.append(reply)

    def _sweep(self, client: AgentConnection, request: Request, reply: Reply) -> None:
        for handle in handles(self._directory):
            self._start_destroying(handle)
        self._sweeping.append(reply)

    def _start_destroying(self, handle: str) -> ContainerTeardown:
        """Start to destroy a container. After this it cannot be started."""
        files = container_files(self._directory, handle)
        files.forbid_start()
        if handle in self._teardowns:
            return self._teardowns[handle]
        deadline = self._clock.monotonic() + _KILL_FOR_S
        leaders = [execution.pid for execution in self._executions if execution.handle == handle]
        process = files.process
        if handle in self._running:
            leaders.append(self._running[handle].pid)
        elif process is not None and not process.pid_was_reused():
            leaders.append(process.pid)
        teardown = self._teardowns[handle] = ContainerTeardown(leaders, deadline)
        return teardown

    # Events and timers.

    def _watch_children(self) -> None:
        """Make the selector wake up when a child exits."""
        reading, writing = os.pipe()
        for end in (reading, writing):
            os.set_blocking(end, False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(writing)
        self._selector.register(reading, selectors.EVENT_READ, lambda _: self._on_child(reading))

    def _on_child(self, wakeups: int) -> None:
        os.read(wakeups, 4096)
        self._child_exited = True

    def _on_exit(self, running: RunningContainer, status: int) -> None:
        del self._running[running.handle]
        running.close()
        try:
            running.files.write_exit(status)
        except OSError:  # agents will report the container as lost
            traceback.print_exc()
        for execution in self._executions:
            if execution.handle == running.handle:
                kill_members(process_table(), execution.pid)
        for reply in running.waiting:
            reply(known=True)

    def _on_execution_exit(self, execution: Execution, status: int) -> None:
        self._executions.remove(execution)
        output = base64.b64encode(execution.output).decode()
        execution.reply(status=status, output=output, timed_out=execution.timed_out)

    def _on_gone(self, client: AgentConnection) -> None:
        """Kill the exec processes of a disconnected client, which cannot read their results."""
        for execution in self._executions:
            if execution.client is client:
                kill_members(process_table(), execution.pid)

    def _tick(self, now: float) -> None:
        for execution in self._executions:
            if not execution.timed_out and now >= execution.deadline:
                execution.timed_out = True
                kill_members(process_table(), execution.pid)
        table = process_table() if self._teardowns else {}
        for handle in list(self._teardowns):
            self._continue_teardown(handle, table, now)
        if self._sweeping and not self._teardowns:
            for reply in self._sweeping:
                reply()
            self._done = True
        self._exit_if_idle(now)

    def _continue_teardown(self, handle: str, table: ProcessTable, now: float) -> None:
        teardown = self._teardowns[handle]
        living = [pid for leader in teardown.leaders for pid in kill_members(table, leader)]
        if living and now < teardown.deadline:
            return
        if not living and handle in self._running:
            return  # wait until the main process is reaped and its exit status is recorded
        del self._teardowns[handle]
        why = {"error": f"container {handle}: cannot kill processes {living}"} if living else {}
        for reply in teardown.waiting:
            reply(**why)

    def _exit_if_idle(self, now: float) -> None:
        if self._running or self._server.clients or self._teardowns:
            self._idle_since = None
        elif self._idle_since is None:
            self._idle_since = now
        elif now >= self._idle_since + self._idle_s:
            self._done = True

    def _select_timeout_s(self) -> float | None:
        """Return the time until the next deadline, or None if there is none."""
        if self._teardowns:
            return _KILL_EVERY_S
        now = self._clock.monotonic()
        deadlines = (one.deadline for one in self._executions if not one.timed_out)
        due = [deadline for deadline in deadlines if deadline < math.inf]
        if self._idle_since is not None:
            due.append(self._idle_since + self._idle_s)
        return max(0.0, min(due) - now) if due else None


def _send_signal(launch: Launch | None, pid: int, number: int) -> None:
    """Signal the whole process group, as a terminal does, because shells do not forward signals.

    For a sandboxed container, signal only the first child of the sandbox command. Signalling the
    group would terminate the sandbox command, and the container's process with it.
    """
    with suppress(ProcessLookupError):
        if launch is None or not launch.sandboxed:
            os.killpg(pid, number)
            return
        within = [each.pid for each in process_table().values() if each.parent == pid]
        os.kill(min(within, default=pid), number)


def _record_process(files: ContainerFiles, pid: int) -> None:
    try:
        files.write_process(ProcessRecord.of(pid))
    except OSError:
        files.forget_process()
        raise


def _program(launch: Launch, argv: Sequence[str], env: Mapping[str, str]) -> Program:
    return Program(argv, {**launch.env, **launch.secrets, **env}, launch.cwd, launch.user)


def _log(running: RunningContainer, stream: str, data: bytes) -> None:
    try:
        running.log.write(stream, data)
    except OSError as error:  # a full disk loses output, but must not kill the process
        print(f"{running.handle}: lost {len(data)} bytes of output: {error}", file=sys.stderr)


def _append_output(execution: Execution, data: bytes) -> None:
    execution.output += data[: _EXEC_OUTPUT_MAX - len(execution.output)]
