"""The flags of `diegod run` that only a service has. They mean what Docker's do."""

import re
from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.definition.network_flags import AliasFlags
from diegod.cli.lrp.flags import PortFlags
from diegod.cli.lrp.lifecycle_flags import LifecycleFlags
from diegod.cli.lrp.route_flags import RouteFlags
from diegod.models.lifecycle.docker_restarts import set_restart
from diegod.v1.definition_pb2 import LrpDefinition

_CONTAINER_PORT = re.compile(r"[0-9]+(/[a-z]+)?")


@dataclass(frozen=True, kw_only=True)
class ServiceFlags:
    heading: ClassVar = "Services (with -d)"

    publish: Annotated[
        list[str] | None,
        typer.Option(
            "-p",
            "--publish",
            metavar="[HOST_PORT:]PORT",
            help="Publish a port on the container's machine (repeatable). PORT alone gets a free "
            "host port. An address, a range or /udp is written as in Docker.",
        ),
    ] = None
    expose: Annotated[
        list[str] | None,
        typer.Option(
            "--expose",
            metavar="PORT",
            help="Declare a port for routes and other domains, but do not publish it (repeatable).",
        ),
    ] = None
    route: Annotated[
        list[str] | None,
        typer.Option(
            "--route",
            metavar="HOST[/PATH][=PORT]",
            help="Route HTTP and HTTPS requests for a host name to it (repeatable).",
        ),
    ] = None
    replicas: Annotated[
        int | None,
        typer.Option("--replicas", metavar="N", min=1, help="Number of containers (default: 1)."),
    ] = None
    aliases: AliasFlags
    lifecycle: LifecycleFlags

    def first_given(self) -> str:
        """Return the name of an option that a task cannot have, or ""."""
        given = {
            "--publish": self.publish,
            "--expose": self.expose,
            "--route": self.route,
            "--replicas": self.replicas,
            "--network-alias": self.aliases.alias,
            "--restart": self.lifecycle.restart not in ("", "no"),
            "--health-cmd": self.lifecycle.health_cmd,
        }
        return next((name for name, value in given.items() if value), "")

    def apply(self, lrp: LrpDefinition) -> None:
        lrp.instances = self.replicas or 1
        lrp.check_definition.status_check.SetInParent()  # the image's HEALTHCHECK
        set_restart(lrp, "on-failure")
        published = [f"0:{e}" if _CONTAINER_PORT.fullmatch(e) else e for e in self.publish or ()]
        PortFlags(self.expose).apply(lrp)
        PortFlags(published).apply(lrp)
        RouteFlags(route=self.route).apply(lrp)
        self.aliases.apply(lrp)
        self.lifecycle.apply(lrp)
