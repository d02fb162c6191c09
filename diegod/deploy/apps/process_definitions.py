"""Converts a release to the definitions of its LRPs, with what the cluster has now."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from diegod.deploy.apps.sizing import process_memory
from diegod.deploy.apps.urls import app_ingress, lasting_url
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.config import AppConfigError
from diegod.specs.apps.definitions import lrp_definitions
from diegod.specs.apps.own_address import refers_to_address, resolve_address
from diegod.specs.apps.procfile import WEB
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def process_definitions(
    client: "Client",
    release: Release,
    previous: AppConfig | None,
    present: Mapping[str, DesiredLrp],
    flags: AppConfig,
    exposed_ports: Sequence[int] = (),
) -> dict[str, LrpDefinition]:
    """The arguments are those of `lrp_definitions`. Raises DeployError.

    A release that is not recorded yet first gets the variables that refer to its address.
    """
    if previous is None and present:
        previous = await _failed_attempts(client, release)
    ingress = await app_ingress(client, release.app, release.domain)
    convert = partial(
        lrp_definitions,
        release,
        present=present,
        previous=previous,
        exposed_ports=exposed_ports,
        ingress=ingress,
        flags=flags,
        memory=await process_memory(client, release),
    )
    try:
        if not release.number and refers_to_address(release.config):
            url_of = partial(lasting_url, ingress=await client.ingress.get())
            web = convert().get(WEB, LrpDefinition())
            resolve_address(release.config, web, ingress.default_hostname, url_of)
        return convert()
    except AppConfigError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was deployed: {error}") from None


async def _failed_attempts(client: "Client", release: Release) -> AppConfig:
    """Return the routes and volumes that failed first pushes may have left on the LRPs."""
    left = AppConfig()
    for each in await client.apps.releases(release.app, domain=release.domain):
        if each.state == Release.FAILED:
            left.MergeFrom(AppConfig(routes=each.config.routes, volumes=each.config.volumes))
            left.no_route |= each.config.no_route and not release.config.no_route
    return left
