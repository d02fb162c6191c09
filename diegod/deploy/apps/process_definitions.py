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
    """The arguments are those of `lrp_definitions`. Raises DeployError."""
    if previous is None and present:
        previous = await _failed_attempts(client, release)
    try:
        return lrp_definitions(
            release,
            present=present,
            previous=previous,
            exposed_ports=exposed_ports,
            ingress=await app_ingress(client, release.app, release.domain),
            flags=flags,
            memory=await process_memory(client, release),
        )
    except AppConfigError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was deployed: {error}") from None


async def set_address(
    client: "Client", release: Release, definitions: Mapping[str, LrpDefinition]
) -> bool:
    """Set the release's variables that refer to its address. Return whether it has any."""
    if not refers_to_address(release.config):
        return False
    automatic = (await app_ingress(client, release.app, release.domain)).default_hostname
    url_of = partial(lasting_url, ingress=await client.ingress.get())
    try:
        resolve_address(release.config, definitions.get(WEB, LrpDefinition()), automatic, url_of)
    except AppConfigError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"nothing was deployed: {error}") from None
    return True


async def _failed_attempts(client: "Client", release: Release) -> AppConfig:
    """Return the routes and volumes that failed first pushes may have left on the LRPs."""
    left = AppConfig()
    for each in await client.apps.releases(release.app, domain=release.domain):
        if each.state == Release.FAILED:
            left.MergeFrom(AppConfig(routes=each.config.routes, volumes=each.config.volumes))
            left.no_route |= each.config.no_route and not release.config.no_route
    return left
