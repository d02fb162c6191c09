"""Shared parts of the backup commands: the repository options, and running a task."""

from typing import Annotated

import typer

from diegod.cli.definition.attached import run_attached
from diegod.cli.terminal.errors import FAILED, REFUSED, CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.volumes.repositories import unique_guid
from diegod.models.errors import DomainError, Reason
from diegod.v1.definition_pb2 import TaskDefinition

SecretOption = Annotated[
    str,
    typer.Option(
        "--repository",
        metavar="SECRET",
        help="Secret that contains RESTIC_REPOSITORY and RESTIC_PASSWORD. Without it, backups "
        "and restore use the off-site repository of diegod backup setup.",
    ),
]
FolderOption = Annotated[
    str,
    typer.Option(
        "--folder",
        metavar="FOLDER",
        help="Use the restic repository in this host directory, by its name in "
        "[cell.volumes.host].",
    ),
]


async def run_task(session: Session, definition: TaskDefinition, name: str) -> int:
    """Run the task, print its output including any error, and return the exit status."""
    definition.task_guid = unique_guid(name)
    admitted(definition)
    try:
        status = await run_attached(session, definition, remove=False)
    except DomainError as error:
        if error.reason == Reason.RESOURCE_NOT_FOUND:
            raise CliError(error.message, REFUSED) from None
        raise
    return FAILED if status else 0
