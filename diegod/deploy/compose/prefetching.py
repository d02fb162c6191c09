"""Lists the reads that the steps of a deployment need, so that they can be sent concurrently.

A read that is missing here costs one more round trip, and changes no result.
"""

from collections.abc import Awaitable, Iterator
from typing import TYPE_CHECKING

from diegod.deploy.compose.deployed import deployed_project
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client

Reads = Iterator[Awaitable[object]]


def completion_reads(project: ComposeProject, prefix: str, client: "Client") -> Reads:
    yield from planning_reads(project, prefix, client)
    yield deployed_project(client, project.name)
    yield client.tasks.list(domain=project.name)
    yield client.imported_images.list()


def planning_reads(project: ComposeProject, prefix: str, client: "Client") -> Reads:
    yield client.bbs_status()
    yield client.cells.list()
    yield client.domains.list()
    yield client.volumes.list()
    yield client.lrps.list(domain=project.name)
    yield client.secrets.list(domain=project.name)
    for service in project.services:
        yield client.lrps.get(prefix + valid_name(service.name), in_domain=project.name)
    lrps = [e.definition for e in project.services if isinstance(e.definition, LrpDefinition)]
    if any(each.routes.http or each.routes.tcp or each.published_ports for each in lrps):
        yield client.network()
        yield client.lrps.list()
