"""Ends a deployment: checks its start page, redirects to HTTPS, and finds the URLs."""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus

from diegod.deploy.apps.certificates import after_certificate_orders
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.rollout import store_lrp
from diegod.deploy.apps.sampling import sample_app
from diegod.deploy.apps.urls import (
    has_certificate,
    has_router,
    instance_urls,
    route_urls,
)
from diegod.models.lifecycle.apps import lrp_name
from diegod.models.lifecycle.retirement import ignored_start_first
from diegod.models.network.exposure import has_automatic_hostname
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.procfile import WEB
from diegod.specs.apps.web_routes import AppIngress, redirect_to_https
from diegod.specs.json_form import json_form
from diegod.v1.definition_pb2 import HttpRoute, UpdatePolicy
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import DesiredLrp


@dataclass(frozen=True)
class DeployedApp:
    name: str
    domain: str
    release: int
    image: str
    urls: Sequence[str]
    expires_at: str | None  # RFC 3339
    http_status: int | None = None  # of the start page. None: there was no HTTP response
    #: After a rollback: `db restore` for each database that an undone release could have migrated.
    restore_commands: Sequence[str] = ()
    #: After a rollback: the release commands that have run since the restored release.
    release_commands: Sequence[str] = ()

    @property
    def url(self) -> str:
        """The first URL, or "" if the app has none."""
        return next(iter(self.urls), "")


async def finish_deployment(app: LockedApp) -> DeployedApp:
    release = app.require_release()
    lrps = await app.lrps()
    _report_ignored_orders(app, lrps)
    web = lrps.get(lrp_name(app.name, WEB))
    urls = await served_urls(app, web) if web and web.ports else []
    expires_at = json_form(app.lock.app)["expires_at"]
    app.step(f"Release {release.number} of {app.name} is deployed")
    if expires_at:
        at = app.lock.app.expires_at.ToDatetime()
        app.detail(f"The app is removed automatically on {at:%Y-%m-%d at %H:%M} UTC")
    status = await report_start_page(app, web, *urls[:1])
    return DeployedApp(
        app.name, app.domain, release.number, release.image, urls, expires_at, status
    )


def _report_ignored_orders(app: LockedApp, lrps: Mapping[str, DesiredLrp]) -> None:
    for each in app.require_release().config.processes:
        lrp = lrps.get(lrp_name(app.name, each.type))
        is_asked = each.HasField("update_order") and each.update_order == UpdatePolicy.START_FIRST
        if is_asked and lrp and (note := ignored_start_first(lrp)):
            app.detail(f"note: `update-order: start-first` of {each.type} {note}")


async def report_start_page(app: LockedApp, lrp: DesiredLrp | None, url: str = "") -> int | None:
    """Warn if `lrp` is the web process and responds with a server error. Return the status."""
    sample = await sample_app(app.client, lrp) if lrp and name_of(lrp) == app.name else None
    if sample is not None and not sample.works:
        page = sample.redirect_path and f" at {sample.redirect_path}"
        app.caller.warn(
            f"warning: {url or app.name} responds with {sample.status}{page}. See: "
            f"{app.command('logs')}. If the app is only slow to start, push with --check-path /"
        )
    elif sample is not None and sample.status == HTTPStatus.BAD_REQUEST:
        app.detail(f"note: {url or app.name} responds with 400. The app may reject its host name")
    return sample.status if sample else None


async def served_urls(app: LockedApp, web: DesiredLrp) -> list[str]:
    """Wait for the certificates of the web process, and return its URLs."""
    hostnames = [each.hostname for each in web.routes.http if each.protocol != HttpRoute.TLS]
    ingress = await after_certificate_orders(app, web.process_guid, hostnames)
    if has_router(ingress) and (web.routes.http or web.routes.tcp):
        await _redirect(app, web.process_guid, ingress)
        for route in web.routes.tcp:
            app.detail(f"The routers forward TCP port {route.external_port} to the app")
        return route_urls(web.routes, ingress)
    if app.require_release().config.no_route:
        naming = (each for each in ingress.routers if has_automatic_hostname(web, each.naming))
        for base in sorted({each.domain for each in naming} - {""}):
            app.detail(f"note: the routers still serve the app at its automatic names in {base}")
        return []
    if has_router(ingress):
        why = "The app has no route: specify --route HOST, or set [router] domain on the routers."
    else:
        why = "The cluster has no router: set router = true under [cell] on one machine."
    app.detail(why)
    public: Mapping[str, str] = {}
    if web.HasField("automatic_hostname") and not (web.ports[0].public or web.ports[0].host_port):
        app.detail("Its port is private, so only the cluster's machines can use the address.")
    else:
        public = (await app.client.machines.addresses()).public_hosts
    app.detail("The address below is that of an instance, and changes when it is replaced.")
    instances = await app.client.lrps.instances(process_guid=web.process_guid)
    for net in (each.net_info for each in instances):
        net.address = public.get(net.address, net.address)
    return list(instance_urls(instances))[:1]


async def _redirect(app: LockedApp, guid: str, ingress: GetIngressReply) -> None:
    """Redirect the routes whose certificates were issued during the deployment.

    Unlike a deferred redirect, this one remains while a router has no certificate.
    """
    web = (await app.client.lrps.get(guid)).desired_lrp
    definition = deepcopy(web.definition)
    redirect_to_https(
        definition.routes, AppIngress(has_certificate=partial(has_certificate, ingress))
    )
    if definition != web.definition:
        definition.instances = web.instances
        await store_lrp(app, definition)
