"""Adapts the services' memory limits to the cluster.

A service without a memory limit gets one if its domain has a memory quota, or if release 0.2
deployed it with one.
"""

from typing import TYPE_CHECKING

from diegod.deploy.compose.deployed import deployed_project, service_of
from diegod.models.definitions.resource_limits import may_exceed_reservation
from diegod.specs.compose.memory import (
    KEPT_LIMIT_TAG,
    fallback_limit_mb,
    limit_part,
    set_fixed_limit,
)
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def adapt_to_cluster(client: "Client", project: ComposeProject) -> None:
    deployed = await deployed_project(client, project.name)
    stored = {service_of(each.desired_lrp): each.desired_lrp.definition for each in deployed.lrps}
    has_quota = bool((await client.domains.quota(project.name)).memory_mb)
    for service in project.services:
        before = stored.get(service.name)
        if before is not None and not limit_part(service) and _has_earlier_limit(before):
            _keep_limit(service, before.memory_mb)
        if has_quota and may_exceed_reservation(service.definition):
            _limit_for_quota(service, project.name)


def _has_earlier_limit(stored: LrpDefinition) -> bool:
    has_status_check = stored.check_definition.HasField("status_check")
    is_earlier = not has_status_check or KEPT_LIMIT_TAG in stored.metric_tags
    return is_earlier and not may_exceed_reservation(stored)


def _keep_limit(service: ComposeService, stored_mb: int) -> None:
    definition = service.definition
    limit_mb = max(stored_mb, definition.memory_mb)
    set_fixed_limit(definition, limit_mb)
    definition.metric_tags[KEPT_LIMIT_TAG] = "true"
    why = f"keeps its memory limit of {limit_mb} MB: to remove the limit, set `mem_limit: 0`"
    service.changed(service.fields, "mem_limit", why)


def _limit_for_quota(service: ComposeService, domain: str) -> None:
    definition = service.definition
    limit_mb, is_unlimited = fallback_limit_mb(definition), not definition.container.memory_limit_mb
    set_fixed_limit(definition, limit_mb)
    what = f"the limit is {limit_mb} MB" if is_unlimited else "the whole limit is reserved"
    hint = ": for another limit, set `mem_limit`" if is_unlimited else ""
    why = f"{what}, because domain {domain} has a memory quota{hint}"
    service.changed(limit_part(service) or service.fields, "mem_limit", why)
