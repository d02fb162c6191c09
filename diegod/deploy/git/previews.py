"""Enables an app's previews, and creates their domain."""

from copy import deepcopy
from typing import TYPE_CHECKING

from diegod.deploy.apps.builder_grant import GrantConsent, offer_builder
from diegod.deploy.apps.urls import default_hostname
from diegod.deploy.caller import Caller
from diegod.models.cluster.quotas import preview_budget_mb
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.git.remotes import preview_problems
from diegod.models.limits import DAY_MS
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER
from diegod.specs.git.flags import add_flags
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.git_pb2 import GitConnection, GitPreviews, GitPushFlags, GitReply

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod app previews"
_EXPIRY_MS = 7 * DAY_MS
_QUOTA_MB_WITHOUT_CELLS = 1024
_INSTANCES_MAX = 50


async def enable_previews(
    caller: Caller,
    client: "Client",
    connection: GitConnection,
    given: GitPreviews,
    consent: GrantConsent | None,
) -> GitReply:
    """Enable previews. Empty fields of `given` retain their current values."""
    previews = _merged(connection, given)
    if problems := [str(each) for each in preview_problems(previews)]:
        raise DeployError(Reason.INVALID_REQUEST, "the previews were not changed", problems)
    domain, config = previews.domain, previews.config
    has_default = default_hostname(await client.ingress.get(), "x", domain, is_taken=True)
    if not (has_default or config.routes.http or config.no_route):
        why = "the routers have no domain for automatic host names, so previews would have no URL"
        raise DeployError(Reason.INVALID_REQUEST, f"{why}. Add --route '*.preview.example.com'")
    await _prepare_domain(caller, client, domain, is_own=bool(connection.previews.domain))
    found = await client.apps.get(connection.app, domain=connection.domain)
    if found.current_release.builder == DOCKERFILE_BUILDER:
        await offer_builder(caller, client, domain, consent)
    needed = {route.basic_auth_secret for lrp in found.lrps for route in lrp.routes.http}
    needed.update(each.name for each in (*config.secrets, *config.build.secrets))
    for name in sorted(needed - {"", *(x.name for x in await client.secrets.list(domain=domain))}):
        fix = f"diegod secret set {name} -d {domain} KEY=@FILE"
        caller.warn(f"warning: previews fail until they have their own secret {name}: {fix}")
    return await client.git.set_previews(
        connection.app, previews, domain=connection.domain, cause=_CAUSE
    )


def _merged(connection: GitConnection, given: GitPreviews) -> GitPreviews:
    previews = deepcopy(connection.previews)
    prefix = "" if connection.domain in (DEFAULT_DOMAIN, connection.app) else connection.domain
    previews.domain = previews.domain or f"{prefix}-{connection.app}-previews".removeprefix("-")
    previews.patterns[:] = [*(given.patterns or previews.patterns)]
    previews.expires_in_ms = given.expires_in_ms or previews.expires_in_ms or _EXPIRY_MS
    previews.variables.update(given.variables)
    flags = GitPushFlags(config=previews.config, unset=previews.unset)
    add_flags(flags, GitPushFlags(config=given.config, unset=given.unset))
    previews.config.CopyFrom(flags.config)
    previews.unset[:] = flags.unset
    return previews


async def _prepare_domain(caller: Caller, client: "Client", domain: str, *, is_own: bool) -> None:
    found = next((x for x in await client.domains.list() if x.domain.domain == domain), None)
    if found and found.lrps and not (is_own or found.domain.confined):
        why = f"the previews need their own domain {domain}, but it already has other workloads"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    row = await client.domains.isolate(domain, True, _CAUSE, confined=True)
    if not row.quota.HasField("memory_mb"):
        cells = [each.cell for each in await client.cells.list()]
        memory_mb = preview_budget_mb(cells) or _QUOTA_MB_WITHOUT_CELLS
        quota = DomainQuota(memory_mb=memory_mb, instances=_INSTANCES_MAX)
        quota.MergeFrom(row.quota)
        await client.domains.set_quota(domain, quota, _CAUSE)
        caller.note(
            f"domain {domain} is isolated and confined, and has a quota of {memory_mb} MB. "
            "The previews of all apps divide that memory. See diegod domain quota"
        )
