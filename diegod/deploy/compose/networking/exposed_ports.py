"""Gives a Compose service without ports the ports that its image exposes.

Services of one project reach each other on any port. Routes, allow rules, the `DIEGOD_SERVICE_`
variables and machines without a tunnel need declared ports, and few Compose files list them.
"""

import asyncio
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import stored_lrp
from diegod.models.definitions.image_reference import is_image
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.models.limits import PORTS_MAX
from diegod.models.network.network_modes import takes_image_ports
from diegod.specs.apply_order import Document
from diegod.specs.compose.project import EXPOSED_TAG
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


def with_image_ports(documents: Iterable[Document]) -> list[LrpDefinition]:
    """Return the services for which the file declares no ports."""
    lrps = (each for each in documents if isinstance(each, LrpDefinition) and is_image(each.rootfs))
    return [
        each
        for each in filter(takes_image_ports, lrps)
        if not each.ports or EXPOSED_TAG in each.metric_tags
    ]


async def keep_exposed(client: "Client", services: Iterable[LrpDefinition]) -> None:
    """Reuse the exposed ports of the last deployment, so that planning pulls no image."""
    for each in services:
        found = await stored_lrp(client, each)
        if found and EXPOSED_TAG in (stored := found.desired_lrp.definition).metric_tags:
            _expose(each, [port.container_port for port in stored.ports])


async def ask_images(caller: Caller, client: "Client", services: Iterable[LrpDefinition]) -> None:
    """Read the exposed ports from the services' images.

    An unavailable image does not prevent storing its service, which then reports the error.
    """

    async def ask(service: LrpDefinition) -> None:
        name = service.process_guid
        caller.step(f"{name}: reading the exposed ports of its image", name)
        try:
            exposed = await client.images.exposed_ports(service.rootfs, domain=service.domain)
            ports = exposed[:PORTS_MAX]
        except DomainError as error:
            why = one_line(error.message)
            caller.note(f"{name}: cannot read the image's ports: {why}")
            return
        _expose(service, ports)
        if ports:
            caller.step(f"{name}: the image exposes port {', '.join(map(str, ports))}", name)

    await asyncio.gather(*map(ask, services))


def _expose(service: LrpDefinition, ports: Collection[int]) -> None:
    """Declare these ports, and the target ports of the service's routes."""
    routed = [*(each.port for each in service.routes.http), *(e.port for e in service.routes.tcp)]
    del service.ports[:]
    for port in dict.fromkeys([*ports, *routed]):
        service.ports.add(container_port=port)
    if service.ports:
        service.metric_tags[EXPOSED_TAG] = "image"
    else:
        service.metric_tags.pop(EXPOSED_TAG, None)
