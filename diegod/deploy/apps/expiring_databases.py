"""Removes the databases that pushes have created for expiring copies, once those are gone.

The keys of the secret expiring_APP are their names. Their data can be undeleted for a week.
"""

from typing import TYPE_CHECKING

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import revoke, roles_of
from diegod.deploy.databases.bound_apps import bound_names
from diegod.deploy.databases.operations import remove_database
from diegod.deploy.databases.records import list_databases
from diegod.deploy.events import StepStarted
from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import DomainError
from diegod.specs.apps.resources import generated_secret
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.secret_pb2 import Secret

if TYPE_CHECKING:
    from diegod.client import Client

_PREFIX = "expiring_"
#: This key distinguishes the record from a user's secret. No database has such a name.
_MARK = "_databases_expire_with_the_app"


async def mark_expiring(app: LockedApp, needs: AppConfig, *, expires: bool) -> None:
    """Record the databases that are about to be created, or retain all if the app remains."""
    client, name = app.client, _PREFIX + app.name
    if not expires:
        if any(each.name == name for each in await _records(client, app.domain)):
            await client.secrets.remove(name, domain=app.domain, cause=app.cause)
        return
    present = {each.name for each in await client.databases.list(domain=app.domain)}
    if new := {each.name for each in needs.databases} - present:
        values = dict.fromkeys((_MARK, *new), b"1")
        await client.secrets.set(name, values, domain=app.domain, cause=app.cause)


async def remove_expired(caller: Caller, client: "Client", domain: str) -> None:
    """A failure is only a warning, because the next call tries again."""
    for record in await _records(client, domain):
        app = record.name.removeprefix(_PREFIX)
        try:
            if await or_none(client.apps.get(app, domain=domain)) is None:
                await _remove(caller, client.in_domain(domain), record, app)
        except DomainError as error:
            caller.warn(f"warning: the databases of the expired app {app} remain: {error.message}")


async def _records(client: "Client", domain: str) -> list[Secret]:
    listed = await client.secrets.list(domain=domain)
    return [each for each in listed if each.name.startswith(_PREFIX) and _MARK in each.keys]


async def _remove(caller: Caller, client: "Client", record: Secret, app: str) -> None:
    for database in await list_databases(client, record.domain):
        if database.name in record.keys and not await bound_names(client, database):
            caller.report(StepStarted(f"Removing {database.name}, whose app {app} has expired"))
            for each in roles_of(database, app):
                await revoke(client, database, each)
            await remove_database(caller, client, database.name, delete_data=True)
    for name in (generated_secret(app), record.name):
        await or_none(client.secrets.remove(name, domain=record.domain, cause=f"{app} has expired"))
