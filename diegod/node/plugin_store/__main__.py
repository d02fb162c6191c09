"""`python -m diegod.node.plugin_store STEP [ARGUMENT]...` prints the step's result as JSON.

Clients of other releases call these steps, so change them only by adding to them.
"""

import base64
import fcntl
import json
import os
import sys
from dataclasses import asdict
from pathlib import Path

from diegod.config.errors import ConfigError
from diegod.node.plugin_store import activation, layout, staging
from diegod.node.plugin_store.layout import PluginStoreError


def _run_step(arguments: list[str]) -> object:
    match arguments:
        case ["list"]:
            return asdict(layout.read_set(layout.CURRENT))["plugins"]
        case ["source", name, digest]:
            return {
                "archive": base64.b64encode((layout.SOURCES / name / digest).read_bytes()).decode()
            }
        case ["stage-installation"]:
            name, directory = staging.stage_installation(sys.stdin.buffer.read())
            return {"name": name, **_describe(directory)}
        case ["stage-removal", *names]:
            return _describe(staging.stage_removal(names))
        case ["activate", name]:
            activation.activate(layout.STORE / name)
        case ["rebuild"]:
            _rebuild()
        case ["clean"]:
            pass
        case _:
            raise PluginStoreError("unknown step. Use a client of this machine's version")
    layout.remove_unused()
    return {}


def _describe(directory: Path | None) -> dict[str, object]:
    if directory is None:
        return {}
    return {"set": directory.name, "units": activation.units_to_restart(directory)}


def _rebuild() -> None:
    try:
        if directory := staging.stage_rebuild():
            layout.switch_to(directory)
    except PluginStoreError as error:
        raise PluginStoreError(
            f"{error}\nthe plugins were not rebuilt for this version, and may not load. "
            "Install compatible versions with: diegod plugin install"
        ) from None


def main(arguments: list[str]) -> int:
    os.umask(0o022)
    os.chdir("/")
    with open(os.open("/run/diegod-plugins.lock", os.O_CREAT, 0o600)) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            print(f"\n{json.dumps(_run_step(arguments))}")
        except (PluginStoreError, ConfigError, OSError) as error:
            print(error, file=sys.stderr)
            layout.remove_unused()
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
