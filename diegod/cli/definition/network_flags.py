"""Applies `--hostname`, `--add-host`, `--network` and `--alias`. The flags have Docker's names."""

from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.models.definitions.repeated_fields import put_by_key
from diegod.models.network.workload_names import split_extra_host
from diegod.models.validation.admission import Work
from diegod.specs.extra_hosts import extra_host_entry
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition

_MODES = {
    "bridge": ContainerOptions.BRIDGE,
    "host": ContainerOptions.HOST,
    "none": ContainerOptions.NONE,
}


@dataclass(frozen=True)
class NetworkFlags:
    heading: ClassVar = "Network"

    hostname: Annotated[
        str | None,
        typer.Option(
            "--hostname",
            metavar="NAME",
            help="Host name of the container (default: a generated name).",
        ),
    ] = None
    add_host: Annotated[
        list[str] | None,
        typer.Option(
            "--add-host",
            metavar="NAME:ADDRESS",
            help="Add a line to /etc/hosts (repeatable). The address host-gateway is the cell.",
        ),
    ] = None
    network: Annotated[
        list[str] | None,
        typer.Option(
            "--network",
            metavar="NAME",
            help="Join this network, or DOMAIN/NAME for one of another domain (repeatable). Within "
            "a domain, containers reach only workloads that share a network with them (default: "
            "the network default). "
            "As in Docker, host, none, container:LRP and bridge select a network mode instead.",
        ),
    ] = None

    def apply(self, definition: Work) -> None:
        if self.hostname is not None:
            definition.hostname = self.hostname
        entries = [extra_host_entry(text) for text in self.add_host or ()]
        put_by_key(definition.extra_hosts, entries, lambda entry: split_extra_host(entry)[0])
        for name in self.network or ():
            kind, is_shared, owner = name.partition(":")
            if is_shared and kind in ("container", "service"):
                _set_mode(definition, ContainerOptions.SHARED, owner)
            elif name in _MODES:
                _set_mode(definition, _MODES[name])
            else:
                put_by_key(definition.networks, [name], str)


def _set_mode(
    definition: Work, mode: ContainerOptions.NetworkMode.ValueType, owner: str = ""
) -> None:
    if mode or definition.HasField("container"):
        definition.container.network_mode, definition.container.network_of = mode, owner


@dataclass(frozen=True)
class AliasFlags:
    heading: ClassVar = "Network"

    alias: Annotated[
        list[str] | None,
        typer.Option(
            "--alias",
            "--network-alias",
            metavar="NAME",
            help="Additional DNS name of the LRP in its domain (repeatable).",
        ),
    ] = None

    def apply(self, definition: LrpDefinition) -> None:
        put_by_key(definition.aliases, self.alias or (), str.lower)
