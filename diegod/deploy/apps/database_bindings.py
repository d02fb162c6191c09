"""Binds a database to an app, or unbinds it. Each is one release of the app."""

from typing import TYPE_CHECKING

from diegod.deploy.apps.database_roles import roles_for
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.releasing import Deployment, copy_of
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.rollout import remove_lrp
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import has_role, revoke
from diegod.deploy.databases.records import find_database
from diegod.deploy.errors import DeployError
from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.specs.apps import bindings
from diegod.specs.apps.config import AppConfigError, changed_variables
from diegod.v1.app_pb2 import Release

if TYPE_CHECKING:
    from diegod.client import Client


async def bind_database(
    caller: Caller,
    client: "Client",
    name: str,
    app: str,
    *,
    variable: str = "",
    replace: bool = False,
    with_release_command: bool = True,
    allow_5xx: bool = False,
) -> DeployedApp | None:
    """Bind a database.

    Return None if no release is needed. `variable` defaults to that of the engine.
    """
    database = await find_database(client, name)
    if not await or_none(client.apps.get(app, domain=database.domain)):
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND,
            f'app "{one_line(app)}" not found in domain {database.domain}. See diegod app ls. '
            f"To bind a new app: {database.command('push --db')}",
        )
    request = bindings.BindingRequest(name, variable, engine=database.engine)
    async with locked_app(caller, client, app, "db bind") as locked:
        base = _base(locked)
        release = copy_of(base, f"bind {name}")
        try:
            bindings.add_binding(release.config, app, request, replace=replace)
        except AppConfigError as error:
            raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
        for note in bindings.add_framework_variables(release.config, app):
            caller.warn(f"warning: {note}")
        async with roles_for(locked, release.config):
            if not (changed := changed_variables(base.config, release.config)):
                caller.note(f"{app} is already bound to {name}")
                return None
            locked.step(f"Binding {app} to {name}: {', '.join(changed)}")
            if not release.image:
                await _store_draft(locked, release)
                return None
            deployment = Deployment(locked, release, locked.config)
            await deployment.deploy(with_release_command=with_release_command, allow_5xx=allow_5xx)
        return await finish_deployment(locked)


async def unbind_database(
    caller: Caller, client: "Client", name: str, app: str, *, allow_5xx: bool = False
) -> DeployedApp | None:
    """Unbind a database.

    Return None if no release is needed. This also disables the role of a removed app.
    """
    database = await find_database(client, name)
    if has_role(database, app) and not await or_none(client.apps.get(app, domain=database.domain)):
        await revoke(client, database, app)
        caller.note(f"the role of {app} in database {name} is disabled")
        return None
    async with locked_app(caller, client, app, "db unbind") as locked:
        release, result = copy_of(_base(locked), f"unbind {name}"), None
        if variables := bindings.app_bindings(release.config, app).get(name):
            locked.step(f"Unbinding {app} from {name}: {', '.join(variables)}")
            bindings.remove_binding(release.config, app, name)
            if locked.current is None:
                await _store_draft(locked, release)
                for lrp in (await locked.lrps()).values():  # they refer to the secret
                    await remove_lrp(locked, lrp)
            else:
                deployment = Deployment(locked, release, locked.config)
                await deployment.deploy(with_release_command=False, allow_5xx=allow_5xx)
                result = await finish_deployment(locked)
        elif not has_role(database, app):
            caller.note(f"{app} is not bound to {name}")
            return None
        await revoke(locked.client, database, app)
        caller.note(f"the role of {app} in database {name} is disabled")
        return result


def _base(app: LockedApp) -> Release:
    return app.current or app.lock.draft_release or app.require_release()


async def _store_draft(app: LockedApp, release: Release) -> None:
    await app.lock.update(draft_config=release.config)
    app.detail("The app has no release yet, so this applies to its next push")
