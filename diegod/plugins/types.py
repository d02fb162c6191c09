"""The records that plugins return from hooks: a name, the interface it was made for, a factory.

A record is cheap: the factory is called, and what it needs imported, only when the thing is used.
Does not belong here: how records are found and judged (`manager`).
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.contracts.backend import Capabilities, ContainerBackend, Finding, Owner
from diegod.contracts.check import HealthCheck
from diegod.contracts.programs import OutsideProgram

if TYPE_CHECKING:
    from diegod.contracts.routes import RouteEmitter
    from diegod.contracts.strategy import PlacementFilter, PlacementStrategy
    from diegod.contracts.volume import VolumeDriver
    from diegod.v1.definition_pb2 import Check

#: Whose containers, where the backend may keep its state, and its settings.
BackendFactory = Callable[[Owner, Path, Mapping[str, object]], ContainerBackend]
#: From the check of a definition. Raises ValueError, with a message for a person, for a bad one.
CheckFactory = Callable[["Check"], HealthCheck]
StrategyFactory = Callable[[], "PlacementStrategy"]
FilterFactory = Callable[[], "PlacementFilter"]
#: Where the driver may keep what it needs on this cell, and its settings. Raises ValueError, with a
#: message for a person, for bad ones.
VolumeDriverFactory = Callable[[Path, Mapping[str, object]], "VolumeDriver"]
#: A folder of its own, which is gone when the host ends, and its settings. Raises ValueError, with
#: a message for a person, for bad ones.
RouteEmitterFactory = Callable[[Path, Mapping[str, object]], "RouteEmitter"]


@dataclass(frozen=True)
class BackendPlugin:
    """A way to run containers, chosen by name in a cell's configuration."""

    name: str
    interface_version: int | str  # of the interfaces it was written for: 1, or "1.1"
    factory: BackendFactory
    description: str = ""  # one line for `diegod plugin ls`
    capabilities: Capabilities | None = None  # None: only known once it was made
    settings_schema: Mapping[str, object] = field(default_factory=dict)  # JSON Schema
    platforms: tuple[str, ...] = ()  # values of sys.platform; none: every platform
    unavailable: str = ""  # why nobody can use it, on any platform: "not in this release"
    problems: Callable[[], Sequence[Finding]] | None = None  # what this host lacks for it
    programs: Sequence[OutsideProgram] = ()  # `diegod doctor` checks their versions


@dataclass(frozen=True)
class CheckPlugin:
    """A kind of health check, which `plugin_check` asks for by its name."""

    name: str
    interface_version: int | str
    factory: CheckFactory
    description: str = ""


@dataclass(frozen=True)
class StrategyPlugin:
    """A way to choose among the cells that may run a work."""

    name: str
    interface_version: int | str
    factory: StrategyFactory
    description: str = ""


@dataclass(frozen=True)
class FilterPlugin:
    """A rule which cells may run a work. Every filter that is installed applies."""

    name: str
    interface_version: int | str
    factory: FilterFactory
    description: str = ""
    #: A wish and no rule: while it fails, work is placed without it. Else that work waits.
    is_advice: bool = False


@dataclass(frozen=True)
class VolumePlugin:
    """A way to keep the data of volumes, for cells whose configuration names it."""

    name: str
    interface_version: int
    factory: VolumeDriverFactory
    description: str = ""
    options: Mapping[str, str] = field(default_factory=dict)  # of a volume: what each is for
    settings_schema: Mapping[str, object] = field(default_factory=dict)  # JSON Schema


@dataclass(frozen=True)
class RoutePlugin:
    """A way to lead requests from outside to services, for routers whose configuration names it."""

    name: str
    interface_version: int | str
    factory: RouteEmitterFactory
    description: str = ""
    settings_schema: Mapping[str, object] = field(default_factory=dict)  # JSON Schema


PluginRecord = (
    BackendPlugin | CheckPlugin | StrategyPlugin | FilterPlugin | VolumePlugin | RoutePlugin
)
