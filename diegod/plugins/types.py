"""The records that plugin hooks return. Each has a name, an interface version and a factory."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.contracts.backend import Capabilities, ContainerBackend, Finding, Owner
from diegod.contracts.builder import Builder
from diegod.contracts.check import HealthCheck
from diegod.contracts.programs import OutsideProgram

if TYPE_CHECKING:
    from diegod.contracts.database import DatabaseEngine
    from diegod.contracts.routes import RouteEmitter
    from diegod.contracts.strategy import PlacementFilter, PlacementStrategy
    from diegod.contracts.volume import VolumeDriver
    from diegod.v1.definition_pb2 import Check

#: Creates a backend from its owner, a directory for its state, and its settings.
BackendFactory = Callable[[Owner, Path, Mapping[str, object]], ContainerBackend]
#: Creates a health check from a definition's check. Raises ValueError, with a message for the user,
#: if the check is invalid.
CheckFactory = Callable[["Check"], HealthCheck]
StrategyFactory = Callable[[], "PlacementStrategy"]
FilterFactory = Callable[[], "PlacementFilter"]
#: Creates a driver from a directory for its state on this cell, and its settings. Raises
#: ValueError, with a message for the user, if the settings are invalid.
VolumeDriverFactory = Callable[[Path, Mapping[str, object]], "VolumeDriver"]
#: Creates an emitter from a private directory, which does not survive a reboot, and its settings.
#: Raises ValueError, with a message for the user, if the settings are invalid.
RouteEmitterFactory = Callable[[Path, Mapping[str, object]], "RouteEmitter"]


@dataclass(frozen=True)
class BackendPlugin:
    """A container backend, which a cell's configuration selects by name."""

    name: str
    interface_version: int | str
    factory: BackendFactory
    description: str = ""
    capabilities: Capabilities | None = None  # None if known only after the backend is created
    settings_schema: Mapping[str, object] = field(default_factory=dict)  # JSON Schema
    platforms: tuple[str, ...] = ()  # supported values of sys.platform; empty means all
    unavailable: str = ""  # if set, why it cannot be used on any platform: "not in this release"
    #: Returns the prerequisites that this host lacks, for `diegod doctor`.
    problems: Callable[[], Sequence[Finding]] | None = None
    programs: Sequence[OutsideProgram] = ()  # `diegod doctor` checks their versions
    #: If `problems` or `programs` depend on `[backends.NAME]`: returns the plugin for these values.
    for_settings: "Callable[[Mapping[str, object]], BackendPlugin] | None" = None

    def configured(self, backends: Mapping[str, Mapping[str, object]]) -> "BackendPlugin":
        """Return the plugin with the `problems` and `programs` of a machine's `[backends]`."""
        return self.for_settings(backends.get(self.name, {})) if self.for_settings else self


@dataclass(frozen=True)
class CheckPlugin:
    """A type of health check, which `plugin_check` in a definition selects by name."""

    name: str
    interface_version: int | str
    factory: CheckFactory
    description: str = ""


@dataclass(frozen=True)
class StrategyPlugin:
    """A placement strategy, which chooses among the cells that can run a workload."""

    name: str
    interface_version: int | str
    factory: StrategyFactory
    description: str = ""


@dataclass(frozen=True)
class FilterPlugin:
    """A placement filter, which restricts the cells for a workload. Every installed one applies."""

    name: str
    interface_version: int | str
    factory: FilterFactory
    description: str = ""
    #: If True, the filter is ignored while it is failing. Otherwise workloads wait until it works.
    is_advice: bool = False


@dataclass(frozen=True)
class VolumePlugin:
    """A volume driver, which is loaded by the cells whose configuration lists it."""

    name: str
    interface_version: int
    factory: VolumeDriverFactory
    description: str = ""
    #: The options that `volume create --option` accepts, each with a description.
    options: Mapping[str, str] = field(default_factory=dict)
    settings_schema: Mapping[str, object] = field(default_factory=dict)  # JSON Schema


@dataclass(frozen=True)
class RoutePlugin:
    """A route emitter, which is loaded by the routers whose configuration lists it."""

    name: str
    interface_version: int | str
    factory: RouteEmitterFactory
    description: str = ""
    settings_schema: Mapping[str, object] = field(default_factory=dict)  # JSON Schema


@dataclass(frozen=True)
class BuilderPlugin:
    """A builder, which `diegod push` uses on the client to plan the build of a source directory."""

    name: str
    interface_version: int | str
    factory: Callable[[], Builder]
    description: str = ""
    #: The files that it detects, such as "Gemfile". Shown if no builder detects a source.
    looks_for: str = ""


@dataclass(frozen=True)
class DatabasePlugin:
    """A database engine. Only clients call its factory. Its name has only letters and digits."""

    name: str
    interface_version: int | str
    #: Returns the supported versions. A new database gets the first, and then retains its own.
    factory: "Callable[[], Sequence[DatabaseEngine]]"
    description: str = ""


PluginRecord = (
    BackendPlugin
    | CheckPlugin
    | StrategyPlugin
    | FilterPlugin
    | VolumePlugin
    | RoutePlugin
    | BuilderPlugin
    | DatabasePlugin
)
