"""Stores and removes the schedule of a database's trial restore."""

from typing import TYPE_CHECKING

from diegod.deploy.databases.programs import discard_task
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.lookup.workloads import or_none
from diegod.specs.databases.restores import restore_guid, trial_name, trial_schedule
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db"


async def schedule_trial(client: "Client", database: StoredDatabase, server: LrpDefinition) -> None:
    if database.engine.has_archive and database.volume:
        has_quota = bool((await client.domains.quota(database.domain)).memory_mb)
        created_at = database.volume.volume.created_at.ToDatetime()
        schedule = trial_schedule(server, created_at, has_quota=has_quota)
        await client.schedules.desire(schedule, cause=_CAUSE)


async def remove_restores(client: "Client", database: StoredDatabase) -> None:
    """Remove the schedule, its tasks, and the task that restores into this database."""
    name = trial_name(database.domain, database.name)
    await or_none(client.schedules.remove(name, _CAUSE))
    restore = restore_guid(database.volume.volume) if database.volume else ""
    for task in await client.tasks.list(domain=database.domain, without_elements=True):
        if task.schedule_name == name or task.task_guid == restore:
            await discard_task(client, task.task_guid)
