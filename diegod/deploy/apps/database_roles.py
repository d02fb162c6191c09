"""Gives an app the database roles that its deployment needs."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.databases.app_roles import grant_role, revoke_unused
from diegod.deploy.databases.records import list_databases
from diegod.models.deploy_errors import DeployError
from diegod.specs.apps.bindings import used_bindings
from diegod.status.database_reachability import tunnel_warning
from diegod.v1.app_pb2 import AppConfig


@asynccontextmanager
async def roles_for(app: LockedApp, config: AppConfig) -> AsyncIterator[None]:
    """Create the roles that `config` needs. After the deployment, disable the unused ones."""
    needed = used_bindings(config, app.name)
    before = app.current or app.lock.draft_release
    if not needed and not (before and used_bindings(before.config, app.name)):
        yield
        return
    network = await app.client.network()
    try:
        for database in await list_databases(app.client, app.domain):
            for binding in sorted(each for each in needed if each.database == database.name):
                keys = [each.key for each in config.secrets if each.name == binding.secret]
                await grant_role(app.caller, app.client, database, binding, app.cause, keys)
                if why := tunnel_warning(database.name, database.cell_id, network):
                    app.caller.warn(f"warning: {why}")
        yield
    except DeployError:
        if not app.is_changing:
            await revoke_unused(app.caller, app.client, app.domain, app.name)
        raise
    await revoke_unused(app.caller, app.client, app.domain, app.name)
