"""Prints the logs of a task, or of all elements of a task array in order of index."""

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.log_flags import LogFlags
from diegod.cli.terminal.output import copy_output, labelled
from diegod.cli.terminal.session import Session
from diegod.client import Client
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import Task


async def print_task_logs(session: Session, client: Client, task: Task, flags: LogFlags) -> None:
    if not task.HasField("array"):
        await copy_output(client.logs(task, follow=flags.follow, tail_lines=flags.tail))
        return
    unreadable = 0
    async for element in client.tasks.elements(task, follow=flags.follow):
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
