"""Reads a volume's own restic repository, with tasks that the cluster runs."""

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task
from diegod.deploy.waiting.task_status import failure_line
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.limits import NAME_BYTES_MAX
from diegod.specs import volume_backups, volume_snapshots
from diegod.specs.volume_backups import Repository
from diegod.specs.volume_recovery import checked_repository
from diegod.specs.volume_snapshots import VolumeSnapshot
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import LogChunk
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client


async def find_repository(client: "Client", secret: str, domain: str, folder: str) -> Repository:
    if not secret:
        raise DeployError(
            Reason.INVALID_REQUEST,
            "--repository SECRET is required. To create the secret: diegod secret set SECRET "
            "RESTIC_REPOSITORY=@FILE RESTIC_PASSWORD=@FILE",
        )
    versions = await client.secrets.versions(secret, domain=domain)
    return checked_repository(secret, versions[0].keys, folder)


async def read_snapshots(
    caller: Caller, client: "Client", name: str, domain: str, repository: Repository, cell_id: str
) -> Sequence[VolumeSnapshot]:
    """Return all snapshots, oldest first. Read them on `cell_id`, or on any cell if empty."""
    definition = volume_backups.listing(name, domain, repository)
    definition.task_guid = guid = unique_guid(f"backups-{name}")
    if cell_id:
        definition.placement.cell_id = cell_id
    await fit_to_cells(client, definition)
    await client.tasks.desire(definition, cause="diegod volume backups")
    try:
        return volume_snapshots.parse(await task_output(caller, client, guid, is_listing=True))
    except ValueError as error:
        raise DeployError(Reason.FAILED, f"cannot read the repository: {error}") from None


async def task_output(
    caller: Caller, client: "Client", guid: str, *, is_listing: bool = False
) -> bytes:
    """Wait for a restic task, and return its standard output. A listing's task is deleted."""
    task, reported = Task(), False
    async for task in client.tasks.follow(guid):
        if task.state == Task.PENDING and task.placement_error and not reported:
            reported = True
            caller.note(f"task {guid} is waiting: {task.placement_error}")
    output = {LogChunk.STDOUT: b"", LogChunk.STDERR: b""}
    if task.cell_id:
        async for chunk in client.logs(task):
            output[chunk.stream] += chunk.data
    if is_listing:
        await client.tasks.delete(guid, cause="diegod volume backups")
    errors = output[LogChunk.STDERR].decode(errors="replace").strip().splitlines()
    errors = [one_line(line) for line in errors]
    if task.failed:
        what = "cannot read the repository" if is_listing else "the restore failed"
        why = errors[-1] if errors else one_line(failure_line(task))
        raise DeployError(Reason.FAILED, f"{what}: {why}", errors[:-1])
    for line in errors:
        caller.note(f"restic: {line}")
    return output[LogChunk.STDOUT]


async def fit_to_cells(client: "Client", definition: TaskDefinition) -> None:
    """Lower the task's reservations to fit the cells.

    A small server cannot reserve restic's memory limit in addition to a database.
    """
    with suppress(DeployError):  # the cells are full, so the task waits
        await fit_task(client, await client.cells.list(), "the task", definition)


def unique_guid(name: str) -> str:
    suffix = f"-{RandomIds().new_id()[:8]}"
    return name[: NAME_BYTES_MAX - len(suffix)] + suffix
