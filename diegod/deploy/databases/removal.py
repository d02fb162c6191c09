"""Removes a database. Its secret goes last, so an interrupted removal can be repeated."""

from typing import TYPE_CHECKING

from diegod.database_tools.layout import RESTORING_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import remove_credentials
from diegod.deploy.databases.bound_apps import bound_names
from diegod.deploy.databases.records import StoredDatabase, record_operation
from diegod.deploy.databases.trials import remove_restores
from diegod.deploy.databases.valkey_repair import save_transactions
from diegod.deploy.documents.volumes import remove_volumes
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.v1.database_pb2 import DatabaseOperation

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db rm"


async def check_unbound(client: "Client", database: StoredDatabase) -> None:
    """Raise DeployError with the names of the bound workloads."""
    if apps := await bound_names(client, database):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"database {database.name} is bound to {', '.join(apps)}. Unbind each "
            f"first: {database.command('db unbind', apps[0])}",
        )


async def remove_database(
    caller: Caller, client: "Client", database: StoredDatabase, *, delete_data: bool
) -> None:
    """Remove a database.

    Without `delete_data`, the volume and the secret remain, for `create_database`.
    """
    await check_unbound(client, database)
    kind = DatabaseOperation.DELETE if delete_data else DatabaseOperation.REMOVE
    is_complete = database.parts.has_data and RESTORING_KEY not in database.secret.keys
    if delete_data or database.lrp or is_complete:
        await record_operation(client, database, kind)
    await remove_credentials(client, database)
    await remove_restores(client, database)
    if database.lrp:
        if not delete_data:
            await save_transactions(caller, client, database)
        await client.lrps.remove(database.lrp.process_guid, _CAUSE)
    found = await or_none(client.lrps.get(database.name, in_domain=database.domain))
    if found and found.desired_lrp.removing:
        await wait_until_gone(caller, client, found.desired_lrp, removed=True)
    if delete_data:
        await delete_volume(caller, client, database)
        await client.secrets.remove(database.secret.name, domain=database.domain, cause=_CAUSE)


async def delete_volume(caller: Caller, client: "Client", database: StoredDatabase) -> None:
    volumes = [database.volume_name] if database.volume else []
    if problems := await remove_volumes(caller, client, volumes, _CAUSE):
        why = f"the server of {database.name} is removed, but not its data"
        raise DeployError(Reason.RESOURCE_CONFLICT, why, problems)
