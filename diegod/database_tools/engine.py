"""The interface that the modules `postgres` and `valkey` implement."""

from collections.abc import Mapping
from importlib import import_module
from typing import Any, Protocol, cast

from diegod.database_tools.data_format import image_format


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


def engine_name() -> str:
    return image_format().partition("-")[0]


def load_engine() -> EngineModule:
    return cast("EngineModule", import_module(f"diegod.database_tools.{engine_name()}"))
