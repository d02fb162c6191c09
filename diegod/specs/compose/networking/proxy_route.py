"""The routes that the settings of a reverse proxy give a service. Pure."""

import re
from dataclasses import dataclass, field

from diegod.specs.compose.networking.traefik_options import Flag


@dataclass(frozen=True)
class ProxyRoute:
    host: str  # empty: any host
    path: str = ""
    port: int = 0  # of the container; 0: its first one
    options: tuple[Flag, ...] = ()
    #: The setting that may protect the route, and that a route cannot express.
    closed_by: str = ""


@dataclass
class ProxyRoutes:
    routes: list[ProxyRoute] = field(default_factory=list)
    #: The settings that a route cannot express, by the names that the user gave them.
    lost: list[str] = field(default_factory=list)


def port_number(text: str) -> int:
    """Return 0 if the text is not a port."""
    return int(text) if re.fullmatch(r"[0-9]{1,5}", text.strip()) and int(text) < 2**16 else 0
