"""Stores and removes the schedule of a database's trial restore."""

from typing import TYPE_CHECKING

from diegod.deploy.databases.programs import discard_task
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.lookup.workloads import or_none
from diegod.models.databases.names import trial_name
from diegod.specs.databases.parts import DatabaseParts
from diegod.specs.databases.restores import restore_guid

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db"


async def schedule_trial(client: "Client", parts: DatabaseParts) -> None:
    if parts.trial:
        await client.schedules.desire(parts.trial, cause=_CAUSE)


async def remove_restores(client: "Client", database: StoredDatabase) -> None:
    """Remove the schedule, its tasks, and the task that restores into this database."""
    name = trial_name(database.domain, database.name)
    await or_none(client.schedules.remove(name, _CAUSE))
    restore = restore_guid(database.volume.volume) if database.volume else ""
    for task in await client.tasks.list(domain=database.domain, without_elements=True):
        if task.schedule_name == name or task.task_guid == restore:
            await discard_task(client, task.task_guid)
