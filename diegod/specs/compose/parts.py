"""The values of a Compose file, each with its file name and line number. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class ComposePlace:
    file: str  # as a person named it
    line: int
    folder: str = "."  # where relative paths begin
    #: The variables of the file's project. An included project has its own.
    variables: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)

    def __str__(self) -> str:
        return f"{self.file}:{self.line}"


@dataclass(frozen=True)
class ComposeText:
    text: str | None  # as it was written: 1.10, 0440; None: nothing is given
    place: ComposePlace
    is_plain: bool = False  # not quoted, so YAML may read it as a number or a boolean


@dataclass(frozen=True)
class ComposeList:
    items: "tuple[ComposePart, ...]"
    place: ComposePlace


@dataclass(frozen=True)
class ComposeMap:
    members: "Mapping[str, ComposePart]"
    place: ComposePlace
    keys: Mapping[str, ComposePlace]  # where each name stands
    replaced: frozenset[str] = frozenset()  # the keys with `!reset` or `!override`

    def get(self, name: str) -> "ComposePart | None":
        """None: it is not there, or nothing is given."""
        found = self.members.get(name)
        return None if found is None or is_nothing(found) else found


ComposePart = ComposeText | ComposeList | ComposeMap


class ComposeError(Exception):
    """A value that can't be used: the message says why, and what helps."""

    def __init__(self, message: str, place: ComposePlace | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.place = place


def is_nothing(part: ComposePart) -> bool:
    return isinstance(part, ComposeText) and part.text is None


def shown(part: ComposePart) -> str:
    """What it is, for a person."""
    if isinstance(part, ComposeMap):
        return "a mapping"
    if isinstance(part, ComposeList):
        return "a list"
    if part.text is None:
        return "an empty value"
    return f'"{part.text if len(part.text) <= 60 else part.text[:59] + "…"}"'


def mapping(part: ComposePart) -> ComposeMap:
    """Raises ComposeError. Nothing is an empty one."""
    if isinstance(part, ComposeMap):
        return part
    if is_nothing(part):
        return ComposeMap({}, part.place, {})
    raise ComposeError(f"expected a mapping, got {shown(part)}", part.place)


def listed(part: ComposePart) -> tuple[ComposePart, ...]:
    """The items of a list; a single value counts as one. Raises ComposeError."""
    if isinstance(part, ComposeList):
        return part.items
    if isinstance(part, ComposeText):
        return () if part.text is None else (part,)
    raise ComposeError("expected a list, got a mapping", part.place)


def named(part: ComposePart, separator: str = "=") -> Iterator[tuple[str, ComposePart]]:
    """`{NAME: value}` or `["NAME=value"]`, which mean the same. Raises ComposeError."""
    if isinstance(part, ComposeMap):
        yield from part.members.items()
        return
    for item in listed(part):
        if not isinstance(item, ComposeText):
            raise ComposeError(f"expected NAME{separator}VALUE, got {shown(item)}", item.place)
        name, found, value = (item.text or "").partition(separator)
        yield name, ComposeText(value if found else None, item.place)
