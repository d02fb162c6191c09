"""Binds a database to an app, or unbinds it. Each is one release of the app."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.apps.database_roles import roles_for
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.releasing import Deployment, copy_of
from diegod.deploy.apps.result import DeployedApp, finish_deployment
from diegod.deploy.apps.rollout import remove_lrp
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import grant_role, revoke, roles_of
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps import bindings
from diegod.specs.apps.config import AppConfigError, changed_variables
from diegod.v1.app_pb2 import AppConfig, Release

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True, kw_only=True)
class BindOptions:
    variable: str = ""  # empty: that of the engine
    scheme: str = ""  # of the URL. Empty: the present one, or that of the engine
    is_read_only: bool = False
    replace: bool = False
    with_release_command: bool = True
    allow_5xx: bool = False


async def bind_app(
    caller: Caller,
    client: "Client",
    app: str,
    request: bindings.BindingRequest,
    options: BindOptions,
) -> DeployedApp | None:
    """Return None if no release is needed."""

    def change(config: AppConfig) -> None:
        try:
            for note in bindings.add_binding(config, app, request, replace=options.replace):
                caller.warn(f"warning: {note}")
        except AppConfigError as error:
            raise DeployError(Reason.INVALID_REQUEST, str(error)) from None

    return await _release(caller, client, app, request.database, change, options)


async def prepare_move(caller: Caller, client: "Client", app: str, old: str, new: str) -> bool:
    """Create the roles with which any deployment can move the app. Return whether it needs any."""
    async with locked_app(caller, client, app, "db bind") as locked:
        config = (locked.current or locked.lock.draft_release or Release()).config
        moving = sorted(x for x in bindings.used_bindings(config, app) if x.database == old)
        for each in moving:
            database, role = await find_database(client, new), each._replace(database=new)
            await grant_role(caller, locked.client, database, role, locked.cause)
        return bool(moving)


async def move_app(
    caller: Caller, client: "Client", app: str, new: str, options: BindOptions
) -> None:
    """Deploy a release whose only change is that it follows the recorded move, as any would."""
    await _release(caller, client, app, new, lambda _: None, options)


async def _release(
    caller: Caller,
    client: "Client",
    app: str,
    database: str,
    change: Callable[[AppConfig], None],
    options: BindOptions,
) -> DeployedApp | None:
    async with locked_app(caller, client, app, "db bind") as locked:
        base = _base(locked)
        release = copy_of(base, f"bind {database}")
        change(release.config)
        for note in bindings.add_derived_variables(release.config, app):
            caller.warn(f"warning: {note}")
        async with roles_for(locked, release.config):
            if not (changed := changed_variables(base.config, release.config)):
                caller.note(f"{app} is already bound to {database}")
                return None
            locked.step(f"Binding {app} to {database}: {', '.join(changed)}")
            if not release.image:
                await _store_draft(locked, release)
                return None
            await Deployment(locked, release, locked.config).deploy(
                with_release_command=options.with_release_command, allow_5xx=options.allow_5xx
            )
        return await finish_deployment(locked)


async def unbind_app(
    caller: Caller, client: "Client", database: StoredDatabase, app: str, *, allow_5xx: bool = False
) -> DeployedApp | None:
    """Return None if no release is needed."""
    name = database.name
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
        elif not roles_of(database, app):
            caller.note(f"{app} is not bound to {name}")
            return None
        for each in roles_of(database, app):
            await revoke(locked.client, database, each)
        caller.note(f"the role of {app} in database {name} is disabled")
        return result


def _base(app: LockedApp) -> Release:
    return app.current or app.lock.draft_release or app.require_release()


async def _store_draft(app: LockedApp, release: Release) -> None:
    await app.lock.update(draft_config=release.config)
    app.detail("The app has no release yet, so this applies to its next push")
