"""Adds and removes the schedules of an app. Neither creates a release."""

from typing import TYPE_CHECKING

from diegod.deploy.apps.locking import locked_app
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.apps import find_app
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.release_rules import schedule_problems
from diegod.v1.record_pb2 import AppSchedule, TaskSchedule

if TYPE_CHECKING:
    from diegod.client import Client


async def find_schedule(client: "Client", app: str, name: str) -> TaskSchedule:
    """Return one of the app's schedules, or raise DeployError."""
    rows = {each.app_schedule.name: each for each in (await find_app(client, app)).schedules}
    if name not in rows:
        why = f"{app} has no schedule {name}. It has: {', '.join(rows) or 'none'}"
        raise DeployError(Reason.RESOURCE_NOT_FOUND, why)
    return rows[name]


async def set_schedule(
    caller: Caller, client: "Client", name: str, schedule: AppSchedule
) -> TaskSchedule:
    if problems := [str(each) for each in schedule_problems(schedule)]:
        raise DeployError(Reason.INVALID_REQUEST, "the schedule is invalid", problems)
    async with locked_app(caller, client, name, "app schedule", serves=False) as app:
        app.require_release()
        await app.lock.update(set_schedule=schedule)
        return await find_schedule(client, name, schedule.name)


async def remove_schedule(
    caller: Caller, client: "Client", name: str, schedule: str
) -> TaskSchedule:
    async with locked_app(caller, client, name, "app schedule", serves=False) as app:
        row = await find_schedule(client, name, schedule)
        await app.lock.update(remove_schedule=schedule)
        return row
