"""Adds a host name to an app, or removes one, without a build."""

from copy import deepcopy
from typing import TYPE_CHECKING

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.releasing import Deployment, copy_of
from diegod.deploy.apps.result import served_urls
from diegod.deploy.apps.rollout import store_lrp, wait_for_lrps
from diegod.deploy.apps.urls import app_ingress
from diegod.deploy.caller import Caller
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.checks.route_warnings import warn_about_routes
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.host_names import hostname_problems, split_route
from diegod.specs.apps.config import AppConfigError, changed_variables
from diegod.specs.apps.copy_access import protect_copy
from diegod.specs.apps.route_protection import routes_of_host
from diegod.specs.apps.web_routes import set_exposure, web_routes
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def add_host_name(caller: Caller, client: "Client", name: str, text: str) -> list[str]:
    """Return the app's URLs.

    The route is not part of a release, so neither a manifest nor a rollback removes it.
    """
    host = _host_name(text)
    async with locked_app(caller, client, name, "app route", serves=False) as app:
        web, before = await _web(app), app.require_release().config
        if any(each.hostname == host for each in web.definition.routes.http):
            caller.note(f"{name} already has the host name {host}")
            return await served_urls(app, web)
        after = deepcopy(before)
        after.routes.http.extend(routes_of_host(host, web.definition.routes))
        remove_where(web.routes_moved_out, lambda claim: claim == f"{host}/")
        app.step(f"Adding {host} to {name}")
        return await _store(app, web, before, after)


async def remove_host_name(caller: Caller, client: "Client", name: str, text: str) -> list[str]:
    """Remove all routes of a host name. Return the app's URLs."""
    host = _host_name(text)
    async with locked_app(caller, client, name, "app route", serves=False) as app:
        web, current = await _web(app), app.require_release()
        if not (own := [each for each in web.definition.routes.http if each.hostname == host]):
            hosts = ", ".join(sorted({each.hostname for each in web.routes.http})) or "none"
            why = f"{name} has no host name {host}. It has: {hosts}"
            raise DeployError(Reason.RESOURCE_NOT_FOUND, why)
        release, before = copy_of(current, f"remove {host}"), deepcopy(current.config)
        remove_where(release.config.routes.http, lambda each: each.hostname == host)
        before.routes.http.extend(own)
        remove_where(before.adopted_routes, lambda claim: claim.startswith(f"{host}/"))
        app.step(f"Removing {host} from {name}")
        if release.config.routes == current.config.routes:
            return await _store(app, web, before, release.config)
        await Deployment(app, release, before).deploy(with_release_command=False)
        app.detail(f"If manifest.yml has {host}, remove it there, or a push adds it again")
        return await served_urls(app, await _web(app))


def _host_name(text: str) -> str:
    host, path = split_route(text.strip())
    for problem in hostname_problems("the host name", host):
        raise DeployError(Reason.INVALID_REQUEST, str(problem))
    if path.strip("/"):
        why = f"specify only the host name, {host}. For a route with a path: diegod push --route"
        raise DeployError(Reason.INVALID_REQUEST, why)
    return host.lower()


async def _web(app: LockedApp) -> DesiredLrp:
    app.require_release()
    if (web := (await app.lrps()).get(app.name)) is None:
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{app.name} has no web process")
    return web


async def _store(app: LockedApp, web: DesiredLrp, before: AppConfig, after: AppConfig) -> list[str]:
    """Change the routes as a release would, so that a new one gets the protection of the others."""
    ingress = await app_ingress(app.client, app.name, app.domain)
    definition = deepcopy(web.definition)
    try:
        definition.routes.CopyFrom(web_routes(after, before, web, ingress))
    except AppConfigError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was changed: {error}") from None
    set_exposure(definition, after, before, ingress)
    protect_copy(definition, after, before, web.definition.routes)
    definition.instances = web.instances
    admitted(definition)
    stored = await store_lrp(app, definition)
    await warn_about_routes(app.caller, app.client, None, stored)
    if stored.definition_revision != web.definition_revision:  # a route makes its port private
        await wait_for_lrps(app, [stored])
    urls, current = await served_urls(app, stored), app.require_release()
    release = copy_of(current, "new address")
    deployment = Deployment(app, release, current.config)
    await deployment.follow_address()
    if changed := changed_variables(current.config, release.config):
        app.step(f"Updating {', '.join(changed)}")
        await deployment.deploy(with_release_command=False, allow_5xx=True)
    return urls
