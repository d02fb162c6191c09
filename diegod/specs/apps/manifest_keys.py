"""Reads the keys of one mapping in a manifest, and records each of them in the report. Pure."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TypeVar

from diegod.models.errors import Problem
from diegod.models.hints.did_you_mean import unknown
from diegod.models.validation.field_rules import shortened
from diegod.specs.apps.manifest_reading import with_values
from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.parts import ComposeError, ComposeList, ComposeMap, ComposePart
from diegod.specs.expansion import ExpansionBudget

_Value = TypeVar("_Value")
_HINTS_MAX = 50  # finding a similar key is slow


@dataclass(frozen=True)
class ManifestKeys:
    given: ComposeMap
    path: str  # such as applications.web
    report: ConversionReport
    variables: Mapping[str, str] | None  # None: they are already replaced
    budget: ExpansionBudget
    _known: set[str] = field(default_factory=set)

    def inner(self, given: ComposeMap, path: str) -> "ManifestKeys":
        return ManifestKeys(given, f"{self.path}.{path}", self.report, None, self.budget)

    def read(self, key: str, convert: Callable[[ComposePart], _Value]) -> _Value | None:
        """Return the converted value, or None if the key is missing, empty or rejected."""
        self._known.add(key)
        if (part := self.given.get(key)) is not None:
            with self.report.refusing(self.given.keys[key], f"{self.path}.{key}"):
                if self.variables is not None:
                    part = with_values(part, self.variables, self.budget)
                return convert(part)
        return None

    def note(self, key: str, conversion: Conversion, why: str, *, breaking: bool = False) -> None:
        """Report a key, unless it is missing or empty."""
        self._known.add(key)
        part = self.given.get(key)
        if part is not None and not (isinstance(part, ComposeList) and not part.items):
            path = f"{self.path}.{key}"
            self.report.add(self.given.keys[key], path, conversion, why, breaking=breaking)

    def finish(self) -> None:
        """Report the keys that were applied unchanged, and the unknown ones."""
        self.budget.spend(0, len(self.given.keys))
        for number, (key, place) in enumerate(self.given.keys.items()):
            path = f"{self.path}.{shortened(key)}"
            if key not in self._known:
                why = unknown(key[:60], self._known) if number < _HINTS_MAX else "unknown"
                self.report.add(place, path, Conversion.LEFT_OUT, why)
            elif not self.report.told_of(path):
                self.report.add(place, path, Conversion.TAKEN)


def require_valid(problems: Iterable[Problem], part: ComposePart) -> None:
    """Raise ComposeError for the first problem."""
    for problem in problems:
        raise ComposeError(str(problem), part.place)
