"""The programs for an operator's settings and extensions.

`check MEMORY_MB` tests the settings on stdin without changing the server. `finish` completes an
update. `unrecorded` prints the settings that were changed in another way.
"""

import sys
from collections.abc import Mapping
from typing import Protocol, cast

from diegod.database_tools.configuration_variables import parse_settings, settings_text
from diegod.database_tools.engine import engine_module
from diegod.database_tools.system import run_main


class OverridesModule(Protocol):
    """The modules `postgres_overrides` and `valkey_overrides` implement it."""

    def check(self, settings: Mapping[str, str], memory_mb: int) -> None:
        """Raise DatabaseToolError unless a server with this memory accepts the settings."""

    def finish(self) -> None:
        """Apply what a restart can leave undone. Raises DatabaseToolError."""

    def unrecorded(self) -> dict[str, str]: ...


def main(verb: str, memory_mb: str = "") -> None:
    engine = cast("OverridesModule", engine_module("_overrides"))
    if verb == "check":
        engine.check(parse_settings(sys.stdin.read()), int(memory_mb))
    elif verb == "finish":
        engine.finish()
    else:
        sys.stdout.write(settings_text(engine.unrecorded()))


if __name__ == "__main__":
    run_main(main)
