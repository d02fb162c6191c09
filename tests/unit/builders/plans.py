"""Plans the build of a source in memory."""

import json
from collections.abc import Mapping

from diegod.builders import builtin
from diegod.builders.selection import choose_builder
from diegod.contracts.builder import BuildPlan
from diegod.plugins import load_plugins
from diegod.testing.memory_source import MemorySource

Files = Mapping[str, str | bytes]
FLASK = "from flask import Flask\napp = Flask(__name__)\n"
_PLUGINS = load_plugins([builtin])


def chosen_builder(files: Files) -> str:
    return choose_builder(MemorySource(files), plugins=_PLUGINS)[0]


def plan_build(files: Files, builder: str = "") -> BuildPlan:
    return choose_builder(MemorySource(files), builder, plugins=_PLUGINS)[1]


def package_json(**fields: object) -> dict[str, str]:
    return {"package.json": json.dumps(fields)}
