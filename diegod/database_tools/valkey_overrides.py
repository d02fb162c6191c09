"""Implements `overrides.OverridesModule` for Valkey."""

import json
from collections.abc import Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from diegod.database_tools import system
from diegod.database_tools.layout import RUNTIME
from diegod.database_tools.valkey_cli import call

_AT_START = Path(RUNTIME, "settings.json")


def config_lines(settings: Mapping[str, str]) -> list[str]:
    return [f"{name} {value}" for name, value in settings.items()]


def check(settings: Mapping[str, str], memory_mb: int) -> None:
    """Start an empty server that has no port."""
    with TemporaryDirectory(dir=RUNTIME) as directory:
        config, socket = Path(directory, "valkey.conf"), Path(directory, "socket")
        lines = ("port 0", f"unixsocket {socket}", f"dir {directory}", *config_lines(settings))
        config.write_text("\n".join(lines), "utf-8")
        server = system.start_piped("valkey-server", str(config))
        while server.poll() is None and not socket.exists():
            system.sleep(0.05)
        has_started = socket.exists()
        server.kill()
        output = server.communicate()[0].decode(errors="replace")
    if not has_started:
        raise system.DatabaseToolError("\n".join(output.strip().splitlines()[-2:]))


def finish() -> None:
    """A restart applies everything."""


def remember_settings() -> None:
    _AT_START.write_text(call("--json", "CONFIG", "GET", "*"), "utf-8")


def unrecorded() -> dict[str, str]:
    at_start = json.loads(_AT_START.read_text("utf-8"))
    present: dict[str, str] = json.loads(call("--json", "CONFIG", "GET", "*"))
    return {name: value for name, value in present.items() if at_start.get(name) != value}
