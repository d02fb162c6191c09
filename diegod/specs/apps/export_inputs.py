"""The state that the parts of a manifest's export share. Pure."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from diegod.specs.apps.manifest_reading import escaped
from diegod.specs.apps.web_routes import AppIngress
from diegod.v1.app_pb2 import Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import AppSchedule, Volume


@dataclass(frozen=True)
class RunningApp:
    release: Release
    definitions: Mapping[str, LrpDefinition]  # by process type; at least one
    volumes: Mapping[str, Volume]
    schedules: Sequence[AppSchedule]
    ingress: AppIngress


@dataclass(frozen=True)
class Placeholder:
    name: str
    suffix: str = ""  # literal text after it


@dataclass(frozen=True)
class Placeholders:
    values: dict[str, str] = field(default_factory=dict)

    def add(self, label: str, value: str) -> Placeholder:
        """Return a new placeholder, whose name resembles the label."""
        base = re.sub(r"[^-.\w]", "_", label)[:190]
        names = (base if number == 1 else f"{base}-{number}" for number in count(1))
        name = next(each for each in names if each not in self.values)
        self.values[name] = value
        return Placeholder(name)


def plain_form(value: Any) -> Any:
    """Write the placeholders, escape all other text, and remove the keys without a value."""
    if isinstance(value, dict):
        members = {key: plain_form(each) for key, each in value.items()}
        return {key: each for key, each in members.items() if each not in (None, [], {})}
    if isinstance(value, list):
        return [plain_form(each) for each in value]
    if isinstance(value, Placeholder):
        return f"(({value.name})){escaped(value.suffix)}"
    return escaped(value) if isinstance(value, str) else value
