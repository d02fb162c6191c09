"""Gives an app the database roles that its deployment needs."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.databases.app_roles import grant_role, revoke_unused
from diegod.deploy.databases.records import list_databases
from diegod.models.databases.moves import unfinished_move_text, unfinished_moves
from diegod.models.deploy_errors import DeployError
from diegod.specs.apps.bindings import rename_secret, used_bindings
from diegod.status.database_reachability import tunnel_warning
from diegod.v1.app_pb2 import AppConfig


async def follow_moves(app: LockedApp, config: AppConfig, *, creates_roles: bool) -> None:
    """Replace each binding whose database is the source of an unfinished move.

    A deployment that creates no roles can follow only after the move has created the new one.
    """
    if not (bindings := sorted(used_bindings(config, app.name))):
        return
    moves = unfinished_moves(await app.client.databases.list(domain=app.domain))
    for old in (each for each in bindings if each.database in moves):
        new = old._replace(database=moves[old.database])
        secrets = await app.client.secrets.list(domain=app.domain)
        if creates_roles or any(each.name == new.secret for each in secrets):
            rename_secret((*config.secrets, *config.build.secrets), old.secret, new.secret)
            app.detail(f"note: {app.name} gets {new.database}, which replaces {old.database}")
        else:
            why = unfinished_move_text(app.domain, old.database, new.database)
            app.caller.warn(f"warning: {app.name} still uses {old.database}, although {why}")


@asynccontextmanager
async def roles_for(app: LockedApp, config: AppConfig) -> AsyncIterator[None]:
    """Create the roles that `config` needs. After the deployment, disable the unused ones.

    This changes `config` if one of its bindings is moving.
    """
    await follow_moves(app, config, creates_roles=True)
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
