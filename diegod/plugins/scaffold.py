"""Generates the files of a new, working plugin package from templates. Pure.

The templates contain the placeholders NAME, MODULE, CLASS, KIND and ABOUT.
"""

import re
from collections.abc import Mapping
from importlib.resources import files

from diegod.plugins.registry import KINDS

_ABOUT = {
    "backend": "A bubblewrap container backend for diegod",
    "check": "A health check for diegod",
    "strategy": "A placement strategy for diegod",
    "filter": "A placement filter for diegod",
    "volume-driver": "A volume driver for diegod with fixed-size volumes",
    "route-emitter": "A Traefik route emitter for diegod",
    "builder": "A builder of Go apps for diegod",
    "database-engine": "A Redis database engine for diegod",
}
_NAME = re.compile(r"[a-z][a-z0-9_-]{0,63}")


def problem(kind: str, name: str) -> str:
    """Return why `kind` or `name` is invalid for a new plugin, or "" if both are valid."""
    if kind not in KINDS.values():
        return f'unknown plugin kind "{kind}": use one of {", ".join(KINDS.values())}'
    if not _NAME.fullmatch(name):
        return (
            f'invalid plugin name "{name}": use up to 64 of a–z, 0–9, _ and -, starting with a'
            " letter"
        )
    if kind == "database-engine" and not name.isalnum():
        return f'invalid engine name "{name}": use only a–z and 0–9'
    return ""


def plugin_files(kind: str, name: str) -> Mapping[str, str]:
    """Return the content of each file of the new plugin, by path relative to its directory."""
    module = name.replace("-", "_")
    words = {
        "NAME": name,
        "MODULE": module,
        "CLASS": "".join(part.capitalize() for part in module.split("_")),
        "KIND": kind,
        "ABOUT": _ABOUT[kind],
    }
    templates = files("diegod.plugins").joinpath("templates")

    def filled(template: str) -> str:
        text = templates.joinpath(f"{template}.tmpl").read_text("utf-8")
        return re.sub("|".join(words), lambda match: words[match[0]], text)

    made = {
        "pyproject.toml": filled("pyproject.toml"),
        "README.md": filled("README.md"),
        f"diegod_{module}/__init__.py": filled(f"{kind}.py"),
    }
    if kind == "database-engine":
        made[f"diegod_{module}/tools.py"] = filled(f"{kind}-tools.py")
        made["README.md"] = filled(f"{kind}-README.md")
    return made
