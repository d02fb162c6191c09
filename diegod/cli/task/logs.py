"""Prints the logs of a task, or of all elements of a task array in order of index."""

from contextlib import closing

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.log_flags import LogFlags, SearchFlags
from diegod.cli.terminal.output import labelled, log_writers, unlabelled
from diegod.cli.terminal.session import Session
from diegod.client import Client
from diegod.deploy.logs.follower import LogWriter, read_log
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import Task


async def print_task_logs(
    session: Session, client: Client, task: Task, flags: LogFlags, search: SearchFlags
) -> None:
    selection = search.selection(session.clock.wall(), flags.tail or None)

    async def copy(of: Task, as_text: LogWriter, prefix: str) -> None:
        with closing(log_writers(session, lambda _: as_text)(name_of(of))) as writer:
            await read_log(
                session, client, of, selection, writer.write, follow=flags.follow, prefix=prefix
            )

    if not task.HasField("array"):
        await copy(task, unlabelled(timestamps=search.timestamps), "diegod: ")
        return
    unreadable = 0
    async for element in client.tasks.elements(task, follow=flags.follow):
        if not element.cell_id:
            continue
        name = name_of(element)
        try:
            await copy(element, labelled(timestamps=search.timestamps)(name), f"{name}: ")
        except DomainError as error:
            if error.reason not in (Reason.RESOURCE_NOT_FOUND, Reason.CELL_MISSING):
                raise
            unreadable += 1
            session.say(f"diegod: {error.message}")
    if unreadable:
        raise CliError(f"cannot read the logs of {unreadable} of the elements", FAILED)
