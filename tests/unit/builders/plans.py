"""Plans the build of a source in memory."""

import json
from collections.abc import Mapping

from diegod.builders import builtin
from diegod.builders.app_source import AppSource
from diegod.builders.selection import choose_builder
from diegod.contracts.builder import BuildPlan
from diegod.plugins import load_plugins
from diegod.testing.memory_source import MemorySource

Files = Mapping[str, str | bytes]
FLASK = "from flask import Flask\napp = Flask(__name__)\n"
_PLUGINS = load_plugins([builtin])


def chosen_builder(files: Files, previous: str = "", buildpack: str = "") -> str:
    source = AppSource(MemorySource(files), buildpacks=buildpack.split())
    return choose_builder(source, previous=previous, plugins=_PLUGINS).name


def plan_build(files: Files, builder: str = "", **variables: str) -> BuildPlan:
    source = AppSource(MemorySource(files), variables=variables)
    return choose_builder(source, builder, plugins=_PLUGINS).plan


def notes_of(files: Files, builder: str = "", **variables: str) -> str:
    return "\n".join(plan_build(files, builder, **variables).notes)


def package_json(**fields: object) -> dict[str, str]:
    return {"package.json": json.dumps(fields)}
