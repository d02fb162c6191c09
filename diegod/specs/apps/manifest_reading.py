"""Resolves the YAML merge keys and the `((variables))` of a Cloud Foundry manifest. Pure."""

import re
from collections.abc import Mapping

from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeList,
    ComposeMap,
    ComposePart,
    ComposePlace,
    ComposeText,
)
from diegod.specs.expansion import ExpansionBudget, size_of
from diegod.specs.nodes import Node, Scalar, Sequence

#: If one of these keys were ignored, the app would lose its data or its protection.
ESSENTIAL_KEYS = (
    *("volumes", "databases", "generated-secrets"),
    *("route-options", "allow-from", "basic-auth"),
)

_VARIABLE = re.compile(r"\(\((=*[-/.\w]{1,200})\)\)")


def part_of(node: Node, file_name: str) -> ComposePart:
    """Convert a node. A repeated key replaces the earlier one. Raises ComposeError."""
    place = ComposePlace(file_name, node.line)
    if isinstance(node, Scalar):
        if node.value is None:
            return ComposeText(None, place)
        return ComposeText(node.value if isinstance(node.value, str) else node.source, place)
    if isinstance(node, Sequence):
        return ComposeList(tuple(part_of(each, file_name) for each in node.items), place)
    members: dict[str, ComposePart] = {}
    keys: dict[str, ComposePlace] = {}
    own: set[str] = set()
    for entry in node.entries:
        name, value = entry.key.source, part_of(entry.node, file_name)
        if name in own and (name in ESSENTIAL_KEYS or has_essential_key(members[name])):
            raise ComposeError(f"{name} is repeated later: combine the two entries", keys[name])
        if name != "<<":
            own.add(name)
            members[name], keys[name] = value, ComposePlace(file_name, entry.key.line)
            continue
        for merged in value.items if isinstance(value, ComposeList) else (value,):
            if not isinstance(merged, ComposeMap):
                raise ComposeError("only mappings can be merged", merged.place)
            for key, member in merged.members.items():
                members.setdefault(key, member)
                keys.setdefault(key, merged.keys[key])
    return ComposeMap(members, place, keys)


def has_essential_key(part: ComposePart) -> bool:
    if isinstance(part, ComposeMap):
        return any(k in ESSENTIAL_KEYS or has_essential_key(v) for k, v in part.members.items())
    return isinstance(part, ComposeList) and any(map(has_essential_key, part.items))


def escaped(text: str) -> str:
    """Return the form of a text in which `with_values` finds no variable."""
    return _VARIABLE.sub(r"((=\1))", text)


class TrackedVariables(dict[str, str]):
    """The values of `((variables))`, and which of them have been read."""

    def __init__(self, values: Mapping[str, str]) -> None:
        super().__init__(values)
        self.used: dict[str, str] = {}

    def __getitem__(self, name: str) -> str:
        return self.used.setdefault(name, super().__getitem__(name))


def with_values(
    part: ComposePart, variables: Mapping[str, str], budget: ExpansionBudget
) -> ComposePart:
    """Replace each `((name))`. Raises ComposeError and ExpansionError."""
    if isinstance(part, ComposeList):
        items = tuple(with_values(each, variables, budget) for each in part.items)
        return ComposeList(items, part.place)
    if isinstance(part, ComposeMap):
        members = {name: with_values(v, variables, budget) for name, v in part.members.items()}
        return ComposeMap(members, part.place, part.keys)

    def value_of(found: re.Match[str]) -> str:
        if (name := found[1]).startswith("="):
            return f"(({name[1:]}))"
        if name not in variables:
            fix = f"pass --var {name}=VALUE, or write ((={name})) for the literal text"
            raise ComposeError(f"(({name})) has no value: {fix}", part.place)
        budget.spend(size_of(variables[name]))
        return variables[name]

    budget.spend(size_of(part.text or ""), 1)
    return (
        part if part.text is None else ComposeText(_VARIABLE.sub(value_of, part.text), part.place)
    )
