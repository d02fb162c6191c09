"""Parses and evaluates placement constraints: `zone = z1`, `tag.gpu exists`, `arch in amd64`.

`<` and `>` compare versions, so 0.9 is below 0.25. `number(tag.price) < 0.25` compares numbers.
`scheduler.core.auction.filters` applies the constraints in an auction.
"""

import operator as operators
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from functools import lru_cache
from typing import NamedTuple

from diegod.models.hints.did_you_mean import closest
from diegod.v1.definition_pb2 import Placement
from diegod.v1.record_pb2 import Cell

ATTRIBUTES = ("cell", "zone", "os", "os_version", "arch")
TAG = "tag."

_COMPARED = re.compile(r"([^\s=!<>]+)\s*(==?|!=|>=|<=|>|<)\s*(\S+)")
_LISTED = re.compile(r"(\S+)\s+(in|not in)\s+(\S.*)")
_EXISTING = re.compile(r"(\S+)\s+(exists|not exists)")
_BRACKETED = re.compile(r"\[(.+)\]|\((.+)\)", re.DOTALL)
_AS_NUMBER = re.compile(r"number\((.+)\)")
_NUMBER = re.compile(r"-?(?:[0-9]{1,18}(?:\.[0-9]{1,18})?|\.[0-9]{1,18})")
_VERSION_OPERATORS = (">=", "<=", ">", "<")
_OPERATORS: Mapping[str, Callable[[Decimal, Decimal], bool]] = {
    "=": operators.eq,
    "!=": operators.ne,
    "<": operators.lt,
    "<=": operators.le,
    ">": operators.gt,
    ">=": operators.ge,
}
_FORMS = (
    '"zone = z1" (also !=, >=, <=, >, <), "zone in z1, z2" (also not in) or "tag.gpu exists" '
    "(also not exists)"
)


class Constraint(NamedTuple):
    attribute: str
    operator: str
    values: tuple[str, ...]  # one to compare with, any number for `in`, none for `exists`
    is_numeric: bool = False  # `number(attribute)`

    def holds(self, attributes: Mapping[str, str]) -> bool:
        """Return whether a cell with these attributes meets the constraint.

        An attribute that the cell lacks is unequal to every value, and fails every other
        comparison.
        """
        value = attributes.get(self.attribute)
        if self.is_numeric:
            if value is None or not _NUMBER.fullmatch(value):
                return self.operator == "!="
            return _OPERATORS[self.operator](Decimal(value), Decimal(self.values[0]))
        if self.operator in ("exists", "not exists"):
            return (value is not None) == (self.operator == "exists")
        if self.operator in _VERSION_OPERATORS:
            return value is not None and _compare_versions(value, self.operator, self.values[0])
        is_among = value in self.values or (
            value is not None and any(f"{self.attribute}={v}" in attributes for v in self.values)
        )
        return is_among == (self.operator in ("=", "in"))

    def differs_as_number(self, attributes: Mapping[str, str]) -> bool:
        """Return whether this compares a tag as a version, and numbers give another result."""
        if self.operator not in _VERSION_OPERATORS or not self.attribute.startswith(TAG):
            return False
        if not all(map(_NUMBER.fullmatch, (attributes.get(self.attribute, ""), *self.values))):
            return False
        return self.holds(attributes) != self._replace(is_numeric=True).holds(attributes)


@lru_cache(maxsize=10_000)
def parse_constraint(text: str) -> Constraint:
    """Parse a constraint. Raise ValueError with a message for the user."""
    words = text.strip()
    if match := _EXISTING.fullmatch(words):
        found = Constraint(match[1], match[2], ())
    elif match := _LISTED.fullmatch(words):
        found = Constraint(match[1], match[2], _values(match[3]))
    elif match := _COMPARED.fullmatch(words):
        found = Constraint(match[1], match[2].replace("==", "="), (_unquoted(match[3]),))
    else:
        raise ValueError(f'"{text}" is not a valid constraint: use a form like {_FORMS}')
    if match := _AS_NUMBER.fullmatch(found.attribute):
        found = found._replace(attribute=match[1], is_numeric=True)
        if found.operator not in _OPERATORS or not _NUMBER.fullmatch(found.values[0]):
            raise ValueError(f'"{text}" must compare with a number: number({match[1]}) < 0.25')
    if not all(found.values):
        raise ValueError(f'"{text}" has an empty value')
    is_tag = found.attribute.startswith(TAG) and found.attribute != TAG
    if not is_tag and found.attribute not in ATTRIBUTES:
        near = closest(found.attribute, ATTRIBUTES)
        hint = f"; did you mean {near}?" if near else f": use {', '.join(ATTRIBUTES)} or tag.NAME"
        raise ValueError(f'"{found.attribute}" is not a cell attribute{hint}')
    if found.operator in _VERSION_OPERATORS and not _numbers(found.values[0]):
        raise ValueError(f'"{found.values[0]}" is not a version number')
    return found


def constraints_in(placement: Placement) -> list[str]:
    return [*placement.constraints, *(each.constraint for each in placement.preferences)]


def _values(listed: str) -> tuple[str, ...]:
    """Split a list such as `a, b`. Also accept the syntax of other tools: `(a b)`, `["a", "b"]`."""
    if match := _BRACKETED.fullmatch(listed):
        listed = match[1] or match[2] or ""
    return tuple(_unquoted(word) for part in listed.split(",") for word in part.split() or [""])


def _unquoted(word: str) -> str:
    is_quoted = len(word) > 2 and word[0] == word[-1] and word[0] in "\"'"
    return word[1:-1] if is_quoted else word


def attributes_of(cell: Cell) -> Mapping[str, str]:
    """Return the attributes of a cell that constraints can refer to.

    A tag can have a value, such as `disk=ssd`. If a tag has several values, the last value is that
    of the attribute `tag.disk`. Each earlier value becomes a separate attribute, such as
    `tag.disk=hdd`.
    """
    found = {"cell": cell.cell_id, "zone": cell.zone}
    found |= {"os": cell.os, "os_version": cell.os_version, "arch": cell.arch}
    found = {name: value for name, value in found.items() if value}
    for tag in (*cell.optional_placement_tags, *cell.placement_tags):
        name, _, value = tag.partition("=")
        if (before := found.get(f"{TAG}{name}")) is not None:
            found[f"{TAG}{name}={before}"] = ""
        found[f"{TAG}{name}"] = value
    return found


def _compare_versions(value: str, operator: str, other: str) -> bool:
    left, right = _numbers(value), _numbers(other)
    if not left:
        return False
    if left == right:
        return operator in (">=", "<=")
    return (left > right) == (operator in (">", ">="))


def _numbers(version: str) -> list[int]:
    """Return a version's numbers without trailing zeros, so that 6.1 equals 6.1.0.

    For example, `6.1.0-18` gives 6, 1, 0, 18.
    """
    numbers = [int(each) for each in re.findall(r"[0-9]{1,18}", version)]
    while numbers and not numbers[-1]:
        numbers.pop()
    return numbers or ([0] if re.search(r"[0-9]", version) else [])
