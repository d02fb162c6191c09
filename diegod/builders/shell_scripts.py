"""Reads the scripts of the builders, and passes parameters to them."""

import shlex
from collections.abc import Mapping
from importlib.resources import files

#: The functions that the scripts of all built-in builders can call.
SHARED_SCRIPTS = ("scripts/command.sh", "scripts/cache.sh", "scripts/variables.sh")


def read_script(path: str) -> str:
    """Read the script at `path`, which is relative to this package."""
    return files("diegod.builders").joinpath(path).read_text("utf-8")


def shell_assignments(values: Mapping[str, str]) -> str:
    """Return shell code that sets a variable for each value."""
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())


def plan_script(path: str, /, **parameters: str) -> str:
    """Return a builder's script, after its parameters and the functions of common.sh."""
    scripts = (*SHARED_SCRIPTS, "scripts/common.sh", path)
    return shell_assignments(parameters) + "".join(map(read_script, scripts))
