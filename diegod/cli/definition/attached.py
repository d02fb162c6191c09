"""Attaches the terminal to a task, so that `task run` behaves like a local command.

The task's output is copied unchanged, and its exit status becomes the command's. The first Ctrl-C
or SIGTERM cancels the task and waits for it to stop. The second one detaches without waiting.
"""

import asyncio
import signal
import sys

from diegod.cli.definition.program_status import program_status
from diegod.cli.terminal.errors import as_cli_error
from diegod.cli.terminal.given_input import is_given
from diegod.cli.terminal.keyboard import (
    begin_to_pass_on,
    raw_keys,
    resizes,
    terminal_size,
)
from diegod.cli.terminal.output import write_stream
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import handle_signals
from diegod.client import Client
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.deploy.waiting.task_follower import TaskFollower, cancel_all
from diegod.deploy.waiting.task_status import failure_line
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.models.network.workload_names import set_identity
from diegod.models.validation.defaults import DEFAULT_DISK_MB, DEFAULT_MEMORY_MB
from diegod.specs.capacity import require_large_cell
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task

#: A short-lived process can exit before its input is attached, which is not an error.
_ATTACH_FAILURE_S = 3.0
#: The signals with which users, `timeout` and service managers stop a process.
_ENDING = ("SIGINT", "SIGTERM")
#: Signals within this interval are treated as one: timeout(1) signals the process and its group.
_SAME_SIGNAL_S = 0.3


async def run_attached(
    session: Session, definition: TaskDefinition, *, remove: bool, cause: str = "diegod task run"
) -> int:
    """Submit the task, attach to it, and return the exit status."""
    if is_given() and not definition.standard_input:
        session.say("standard input is not forwarded to the task. Use -i to forward it")
    async with session.client() as client:
        await check_format(client, [definition])
        await require_grants(client, [definition], session.cli)
        await _require_capacity(client, definition)
        reply = await client.tasks.desire(definition, cause=cause, by_name=True)
        set_identity(definition, reply.task.task_guid, reply.task.name)
        if reply.already_there:
            state = Task.State.Name(reply.task.state)
            session.say(f"task {definition.task_guid} already exists ({state})")
        attachment = _Attachment(session, client, definition, cause)
        is_typed = definition.standard_input and definition.terminal
        async with pulls_reported(session, client, [reply.task.definition.rootfs]):
            with raw_keys(is_typed):
                status = await attachment.outcome()
        if remove and not attachment.detached.is_set():
            await client.tasks.delete(definition.task_guid, cause=f"{cause} --rm")
        return status


async def _require_capacity(client: Client, task: TaskDefinition) -> None:
    """Reject a task that is too large for every cell.

    A task with a start deadline may wait for a larger cell to join, like a detached one.
    """
    is_large = task.memory_mb > DEFAULT_MEMORY_MB or task.disk_mb > DEFAULT_DISK_MB
    if is_large and not task.start_deadline_ms:
        require_large_cell(await client.cells.list(), "the task", task, "-m", "disk_mb")


class _Attachment:
    """The connection between one task and this terminal."""

    def __init__(
        self, session: Session, client: Client, definition: TaskDefinition, cause: str
    ) -> None:
        self._cause = cause
        self._session = session
        self._client = client
        self._guid = definition.task_guid
        self._takes_input = definition.standard_input
        self._has_terminal = definition.terminal
        self._input: asyncio.Task[None] | None = None
        self._cancelling: asyncio.Task[None] | None = None
        self._signal = signal.SIGINT.value  # the last signal received
        self._signalled_at = 0.0  # the event loop time of the first signal
        self.detached = asyncio.Event()

    async def outcome(self) -> int:
        """Return the exit status once the task has finished or the user has detached."""
        follower = TaskFollower(self._session, self._client, self._guid, write_stream)
        ended = asyncio.create_task(follower.follow(self._start_input))
        left = asyncio.create_task(self.detached.wait())
        try:
            with handle_signals(_ENDING, self._interrupt):
                await asyncio.wait((ended, left), return_when=asyncio.FIRST_COMPLETED)
            if not ended.done():
                guid = self._guid
                self._session.say(f"detached from task {guid}. See diegod task show {guid}")
                return 128 + self._signal
            return self._status(ended.result())
        finally:
            await cancel_all(ended, left, self._cancelling, self._input)

    def _status(self, task: Task) -> int:
        if self._cancelling is not None:
            return 128 + self._signal
        if line := failure_line(task):
            print(f"diegod: {one_line(line)}", file=sys.stderr)
        return program_status(task)

    def _start_input(self, task: Task) -> None:
        if self._takes_input and self._input is None:
            self._input = asyncio.create_task(self._give(task))

    async def _give(self, task: Task) -> None:
        """Forward standard input to the task until end of file."""
        try:
            await self._pass_on(task)
        except DomainError as error:
            self._session.say(
                f"diegod: the task did not receive all of its input ({error.message})"
            )

    async def _pass_on(self, task: Task) -> None:
        size = terminal_size() if self._has_terminal else None
        async with self._client.attach(task, terminal=size) as program:
            begin_to_pass_on(program)
            with resizes(program, self._has_terminal):
                async for _ in program:
                    pass
        if program.end is not None and program.end.failure:
            await asyncio.sleep(_ATTACH_FAILURE_S)  # cancelled when the task ends
            self._session.say(f"diegod: {one_line(program.end.failure)}")

    def _interrupt(self, number: int) -> None:
        self._signal, now = number, asyncio.get_running_loop().time()
        if self._cancelling is not None:
            if now - self._signalled_at > _SAME_SIGNAL_S:
                self.detached.set()
            return
        self._signalled_at = now
        self._session.say(f"cancelling task {self._guid}; press Ctrl-C again to detach")
        self._cancelling = asyncio.create_task(self._cancel(signal.Signals(number).name))

    async def _cancel(self, by: str) -> None:
        try:
            await self._client.tasks.cancel(self._guid, cause=f"{by} to {self._cause}")
        except DomainError as error:
            self._session.say(f"diegod: {as_cli_error(error).message}")
