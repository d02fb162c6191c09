"""Prints the logs of a task, or of all elements of a task array in order of index."""

import asyncio
from collections.abc import AsyncIterator

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.log_flags import LogFlags
from diegod.cli.terminal.output import copy_output, labelled
from diegod.cli.terminal.session import Session
from diegod.client import Client
from diegod.deploy.lookup.workloads import or_none
from diegod.models.arrays.elements import element_name
from diegod.models.arrays.indexes import parse_indexes
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.dependencies import has_completed
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import Task

_POLL_S = 0.3


async def print_task_logs(session: Session, client: Client, task: Task, flags: LogFlags) -> None:
    if not task.HasField("array"):
        await copy_output(client.logs(task, follow=flags.follow, tail_lines=flags.tail))
        return
    unreadable = 0
    async for element in (_as_started if flags.follow else _existing)(client, task):
        if not element.cell_id:
            continue
        logs = client.logs(element, follow=flags.follow, tail_lines=flags.tail)
        try:
            writer = labelled()(name_of(element))
            async for chunk in logs:
                writer.write(chunk)
            writer.close()
        except DomainError as error:
            if error.reason not in (Reason.RESOURCE_NOT_FOUND, Reason.CELL_MISSING):
                raise
            unreadable += 1
            session.say(f"diegod: {error.message}")
    if unreadable:
        raise CliError(f"cannot read the logs of {unreadable} of the elements", FAILED)


async def _existing(client: Client, array: Task) -> AsyncIterator[Task]:
    for element in await client.tasks.list(array_guid=array.task_guid):
        yield element


async def _as_started(client: Client, array: Task) -> AsyncIterator[Task]:
    """Yield each element once it is no longer pending. Skip deleted ones."""
    for position, index in enumerate(parse_indexes(array.definition.array.indexes)):
        while position >= array.array.created:
            if has_completed(array):
                return
            await asyncio.sleep(_POLL_S)
            array = await client.tasks.get(array.task_guid)
        guid = element_name(array.task_guid, index)
        element = await or_none(client.tasks.get(guid))
        while element is not None and element.state == Task.PENDING:
            await asyncio.sleep(_POLL_S)
            element = await or_none(client.tasks.get(guid))
        if element is not None:
            yield element
