"""Reads the history of a record from the BBS and from the cells that ran it."""

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.deploy.lookup.subject import CELL, TASK, Subject, find
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp, Task, Transition
from diegod.v1.stream_pb2 import LogChunk
from diegod.views.story_lines import Line, merged, of_cell_lines, of_transition

if TYPE_CHECKING:
    from diegod.client import Client

_SCHEDULE = "schedule:"
#: The number of an index's most recent instances whose cells are queried.
_INSTANCES_ASKED = 5


async def story_of(client: "Client", ref: str, say: Callable[[str], None]) -> list[Line]:
    """Return the history of `ref`. `say` receives a message for each cell that is unreachable."""
    if ref.startswith(_SCHEDULE):
        name = ref.removeprefix(_SCHEDULE)
        return [of_transition(each) for each in await client.stories.of_schedule(name)]
    try:
        subject = await find(client, ref)
    except DeployError as error:
        if error.reason != Reason.RESOURCE_NOT_FOUND:
            raise
        return await _deleted_task_story(client, ref, error)
    transitions = await _transitions(client, subject)
    told = [of_transition(each) for each in transitions]
    return merged(told, await _by_cells(client, subject, transitions, say))


async def _deleted_task_story(client: "Client", ref: str, error: DeployError) -> list[Line]:
    """Read the story of a deleted task.

    It may be retained for a while, and is found only by the exact guid.
    """
    kind, colon, guid = ref.partition(":")
    with suppress(DomainError):
        if not colon or kind == TASK:
            transitions = await client.stories.of_task(guid if colon else ref)
            if transitions:
                return [of_transition(each) for each in transitions]
    raise error


async def _transitions(client: "Client", subject: Subject) -> list[Transition]:
    if subject.task is not None:
        return await client.stories.of_task(subject.task.task_guid)
    if subject.kind == CELL:
        assert subject.cell is not None
        return await client.stories.of_cell(subject.cell.cell.cell_id)
    assert subject.lrp is not None
    guid = subject.lrp.desired_lrp.process_guid
    if subject.index is None:
        return await client.stories.of_lrp(guid)
    return await client.stories.of_instance(guid, subject.index)


async def _by_cells(
    client: "Client",
    subject: Subject,
    transitions: list[Transition],
    say: Callable[[str], None],
) -> list[Line]:
    """Read the containers' events from their cells, and report each cell that cannot be queried."""
    lines: list[Line] = []
    for of, cell_id in _containers(subject, transitions):
        try:
            logs = client.logs(of, streams=[LogChunk.CELL])
            lines += of_cell_lines([chunk async for chunk in logs], cell_id)
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_NOT_FOUND:
                say(f"could not query {cell_id or 'the cell'}: {error.message}")
    return lines


def _containers(
    subject: Subject, transitions: list[Transition]
) -> list[tuple[Task | ActualLrp, str]]:
    """Return the task or instances that had a container, each with its cell."""
    cells = {each.instance_guid: each.cell_id for each in transitions if each.cell_id}
    if subject.task is not None:
        cell_id = subject.task.cell_id or next(iter(reversed(cells.values())), "")
        return [(subject.task, cell_id)] if cell_id else []
    if subject.index is None:
        return []
    guids = [guid for guid in cells if guid][-_INSTANCES_ASKED:]
    return [(ActualLrp(instance_guid=guid), cells[guid]) for guid in guids]
