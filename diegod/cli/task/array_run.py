"""Runs a task array in the foreground: reports its progress, and prints a summary of outcomes."""

import asyncio
import signal

from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import handle_signals
from diegod.client import Client
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.models.arrays.elements import element_name
from diegod.models.arrays.indexes import format_indexes, parse_indexes
from diegod.models.arrays.outcomes import summary_text, unsuccessful_indexes
from diegod.models.errors import DomainError
from diegod.models.validation.field_rules import shortened
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.views.records import task_view

_CAUSE = "diegod task run"
_REPORT_EVERY_S = 5.0


async def run_array(session: Session, definition: TaskDefinition, *, remove: bool) -> int:
    """Return the exit status. Ctrl-C or SIGTERM cancels the array."""
    async with session.client() as client:
        await require_grants(client, [definition], session.cli)
        reply = await client.tasks.desire(definition, cause=_CAUSE, by_name=True)
        guid = reply.task.task_guid
        there = "already exists" if reply.already_there else "is stored"
        session.say(f"array {guid} {there}. To see its output: diegod logs -f {guid}")
        interrupted_by = await _follow(session, client, guid)
        if interrupted_by is not None:
            await client.tasks.cancel(guid, cause=f"{interrupted_by.name} to {_CAUSE}")
        array = await client.tasks.wait(guid)
        print_rows(session, task_view(session.clock.wall()), [array])
        if indexes := format_indexes(unsuccessful_indexes(array)):
            hint = "" if remove else f". To run them again: diegod task rerun --failed {guid}"
            session.say(f"indexes that did not succeed: {shortened(indexes, 200)}{hint}")
        if remove:
            await client.tasks.delete(guid, cause=f"{_CAUSE} --rm")
    if interrupted_by is not None:
        return 128 + interrupted_by
    return FAILED if array.failed else 0


async def _follow(session: Session, client: Client, guid: str) -> signal.Signals | None:
    """Report progress until the array finishes or a signal arrives. Return the signal."""
    signals: asyncio.Queue[signal.Signals] = asyncio.Queue()
    finished = asyncio.create_task(client.tasks.wait(guid))
    interrupted = asyncio.create_task(signals.get())
    reporting = asyncio.create_task(_report_progress(session, client, guid))
    try:
        with handle_signals(("SIGINT", "SIGTERM"), signals.put_nowait):
            await asyncio.wait((finished, interrupted), return_when=asyncio.FIRST_COMPLETED)
        if interrupted.done():
            return interrupted.result()
        finished.result()
        return None
    finally:
        await cancel_all(finished, interrupted, reporting)


async def _report_progress(session: Session, client: Client, guid: str) -> None:
    reported = ""
    while True:
        await asyncio.sleep(_REPORT_EVERY_S)
        try:
            line = await _progress(client, guid)
        except DomainError as error:
            line = f"cannot read its progress: {error.message}"
        if line != reported:
            session.say(f"array {guid}: {line}")
            reported = line


async def _progress(client: Client, guid: str) -> str:
    """Add the reason if not even the first element can be placed."""
    array = await client.tasks.get(guid)
    first_index = parse_indexes(array.definition.array.indexes)[0]
    first = await or_none(client.tasks.get(element_name(guid, first_index))) or Task()
    return "; ".join(filter(None, (summary_text(array.array), first.placement_error)))
