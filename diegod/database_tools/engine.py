"""The interface that the modules `postgres`, `valkey` and `plugin_engine` implement."""

from collections.abc import Mapping
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Protocol, cast

from diegod.database_tools.data_format import image_format
from diegod.database_tools.layout import PLUGIN_MODULE


class EngineModule(Protocol):
    #: Closes the connections, saves the data and exits.
    STOP_SIGNAL: int

    def prepare(self) -> list[str]:
        """Create the missing data files and the configuration. Return the server's command."""

    def accepts_writes(self) -> bool: ...

    def set_up(self, passwords: Mapping[str, str]) -> None:
        """Give a started server exactly these roles, and start its background jobs."""

    def measure(self) -> dict[str, Any]:
        """Return fields of a `DatabaseReport`. Raises DatabaseToolError."""

    def measure_activity(self) -> dict[str, Any]:
        """Return an `ActivityReport`, also at the connection limit. Raises DatabaseToolError."""

    def repair(self) -> bool:
        """After the server has exited, remove the cause. Return whether it can start again."""


def engine_module(part: str = "") -> object:
    """Return the module of this image's engine, or its part `_roles` or `_overrides`."""
    if find_spec(PLUGIN_MODULE):
        return import_module("diegod.database_tools.plugin_engine")
    return import_module(f"diegod.database_tools.{image_format().partition('-')[0]}{part}")


def load_engine() -> EngineModule:
    return cast("EngineModule", engine_module())
