"""Follows a task until it finishes, and copies its output to the last byte."""

import asyncio
from collections.abc import Callable
from itertools import count
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.limits import warn_of_unenforced_limit
from diegod.models.errors import DomainError, Reason
from diegod.status.workload_texts import size_hint
from diegod.v1.record_pb2 import Task

if TYPE_CHECKING:
    from diegod.client import Client
    from diegod.client.logs import Logs

#: After the task has finished, its output is awaited until there has been none for this long.
_OUTPUT_SILENCE_S = 10.0
#: A placement error is reported only if it lasts this long.
_PLACEMENT_NOTE_S = 3.0
_RETRY_S = 0.5


class TaskFollower:
    """Follows one task. `write` receives the stream and the data of each chunk of output."""

    def __init__(
        self, caller: Caller, client: "Client", guid: str, write: Callable[[int, bytes], None]
    ) -> None:
        self._caller = caller
        self._client = client
        self._guid = guid
        self._write = write
        self._note: asyncio.TimerHandle | None = None
        self._chunks = 0
        self._has_finished = asyncio.Event()
        self.is_incomplete = False  # some output is missing

    async def follow(self, on_start: Callable[[Task], None] = lambda task: None) -> Task:
        """Return the finished task. `on_start` is called whenever a cell attempts to start it."""
        last, attempt, output = Task(), None, None
        try:
            async for last in self._client.tasks.follow(self._guid):
                self._note_placement(last)
                # A cell that rejects the start has no output: the next attempt's cell has it.
                if last.cell_id and last.attempt != attempt and not self._chunks:
                    attempt = last.attempt
                    await cancel_all(output)
                    output = asyncio.create_task(self._copy(last))
                    on_start(last)
                    await warn_of_unenforced_limit(
                        self._caller, self._client, f"task {self._guid}", last.needs, last.cell_id
                    )
            self._has_finished.set()
            if output is not None:
                await self._drain(output)
            return last
        finally:
            self._cancel_note()
            await cancel_all(output)

    def _note_placement(self, task: Task) -> None:
        """Report why the task is pending, unless it is placed within a few seconds."""
        self._cancel_note()
        if task.state == Task.PENDING and task.placement_error:
            why = task.placement_error + ("" if task.app else size_hint(task))
            line = f"task {self._guid} is pending: {why}. See diegod cell ls"
            loop = asyncio.get_running_loop()
            self._note = loop.call_later(_PLACEMENT_NOTE_S, self._caller.note, line)

    def _cancel_note(self) -> None:
        if self._note is not None:
            self._note.cancel()

    async def _copy(self, task: Task) -> None:
        try:
            logs = self._client.logs(task, follow=True)
            await self._copy_remaining(logs)
            self.is_incomplete = logs.has_gap
        except DomainError as error:
            self.is_incomplete = True
            self._caller.note(f"diegod: the output is incomplete ({error.message})")

    async def _copy_remaining(self, logs: "Logs") -> None:
        """Retry while the cell is unreachable. `_drain` limits that once the task has finished."""
        for failures in count():
            try:
                async for chunk in logs.remaining():
                    if logs.has_gap and not self._chunks:
                        self._caller.warn("diegod: earlier log output has been deleted")
                    self._write(chunk.stream, chunk.data)
                    self._chunks += 1
                return
            except DomainError as error:
                if error.reason not in (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME):
                    raise
                if not failures:
                    self._caller.note(f"diegod: waiting for the output ({error.message})")
            await asyncio.sleep(_RETRY_S)

    async def _drain(self, output: asyncio.Task[None]) -> None:
        """Wait for the rest of the output, unless the cell never closes the stream."""
        before = -1
        while not output.done() and self._chunks > before:
            before = self._chunks
            await asyncio.wait((output,), timeout=_OUTPUT_SILENCE_S)
        if output.done():
            output.result()
        else:
            self.is_incomplete = True
            self._caller.note("diegod: the output may be incomplete (the log stream timed out)")


async def cancel_all(*tasks: asyncio.Task[object] | None) -> None:
    """Cancel asyncio tasks, and wait until they have stopped."""
    running = [task for task in tasks if task is not None]
    for task in running:
        task.cancel()
    await asyncio.gather(*running, return_exceptions=True)
