"""What the options of one route add to HAProxy's configuration."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class RouteRules:
    lines: tuple[str, ...] = ()  # of each of the route's backends
    server_options: tuple[str, ...] = ()  # `add server` must accept them too
    sections: tuple[str, ...] = ()  # complete sections, such as a userlist
    files: Mapping[str, bytes] = field(default_factory=dict)  # by name in HAProxy's directory

    def __add__(self, other: "RouteRules") -> "RouteRules":
        return RouteRules(
            self.lines + other.lines,
            self.server_options + other.server_options,
            self.sections + other.sections,
            {**self.files, **other.files},
        )
