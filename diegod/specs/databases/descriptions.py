"""Describes the engine of a plugin as a message, from which the leader can build and start it."""

import re
from collections.abc import Iterator

from diegod.contracts.database import SampleStatements
from diegod.models import limits
from diegod.models.databases.records import DATA_FORMAT
from diegod.models.errors import Problem
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.tool_bundle import plugin_tools_file
from diegod.v1.database_pb2 import DatabaseEngineDescription

_SAME_FIELDS = (
    *("name", "title", "major", "debian", "memory_mb", "memory_mb_min", "port", "variable", "url"),
    *("script_before_packages", "script_after_packages", "tools_version"),
    "console_password_variable",
)
_URL = re.compile(r"([^{}]|\{(role|password|address)\})+")


def description_of(engine: ManagedEngine, memory_mb: int) -> DatabaseEngineDescription:
    """`memory_mb` is that of the request, or 0."""
    return DatabaseEngineDescription(
        **{each: getattr(engine, each) for each in _SAME_FIELDS},
        packages=engine.packages,
        image_variables=dict(engine.image_variables),
        separate_variables=engine.separate_variables,
        tools_file=plugin_tools_file(engine),
        data_mb_max=max(1, engine.data_mb_max(memory_mb))
        if engine.data_mb_max and memory_mb
        else 0,
    )


def described_engine(plugin: DatabaseEngineDescription) -> ManagedEngine:
    """Return an engine that accepts all settings, because its client has checked them."""
    return ManagedEngine(
        **{each: getattr(plugin, each) for each in _SAME_FIELDS},
        packages=(*plugin.packages,),
        image_variables=(*sorted(plugin.image_variables.items()),),
        separate_variables=dict(plugin.separate_variables),
        tools=plugin.name,
        tools_file=plugin.tools_file,
        data_mb_max=(lambda _: plugin.data_mb_max) if plugin.data_mb_max else None,
        setting_objection=_no_objection,
        console=(),
        samples=SampleStatements("", "", "", "", ()),
    )


def _no_objection(_name: str, _value: str) -> str:
    return ""


def description_problems(plugin: DatabaseEngineDescription) -> Iterator[Problem]:
    engine = described_engine(plugin)
    if plugin.ByteSize() > limits.DEFINITION_BYTES_MAX:
        yield Problem("plugin", f"must have at most {limits.DEFINITION_BYTES_MAX} bytes")
    if not DATA_FORMAT.fullmatch(engine.data_format) or len(engine.data_format) > 64:
        yield Problem(
            "plugin", "needs a name of lowercase letters, and numbers as major and debian"
        )
    if not (plugin.packages and plugin.tools_file and plugin.memory_mb):
        yield Problem("plugin", "needs packages, tools_file and memory_mb")
    if not _URL.fullmatch(plugin.url):
        yield Problem("plugin.url", "can have only {role}, {password} and {address} in braces")
        return
    try:
        engine.binding_values("host", "role", "password")
    except (KeyError, ValueError):
        yield Problem("plugin", "its url must have the parts that its separate_variables name")
