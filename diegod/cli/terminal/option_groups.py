"""Option groups: dataclasses whose fields are the options that several commands share.

    @dataclass(frozen=True)
    class Paging:
        limit: Annotated[int, typer.Option("--limit", help="...")] = 10

    @verb(app, "ls")
    async def ls(session: Session, paging: Paging) -> None: ...

typer sees one parameter for each field, and the command receives one instance. A field may be
another group. Field names must be unique within a command. A class variable `heading` puts the
options of a group under that heading in the help.
"""

from collections.abc import Iterable, Iterator
from dataclasses import MISSING, fields, is_dataclass
from inspect import Parameter
from typing import Any


def expand_groups(parameters: Iterable[Parameter]) -> Iterator[Parameter]:
    """Replace each parameter that is a group with one parameter for each of its fields."""
    for each in parameters:
        if is_dataclass(each.annotation):
            yield from expand_groups(_fields_as_parameters(each.annotation))
        else:
            yield each.replace(kind=Parameter.KEYWORD_ONLY)


def headings_of(parameters: Iterable[Parameter], outer: str = "") -> Iterator[tuple[str, str]]:
    """Yield the name of each expanded parameter, and its heading."""
    for each in parameters:
        if is_dataclass(each.annotation):
            heading = getattr(each.annotation, "heading", outer)
            yield from headings_of(_fields_as_parameters(each.annotation), heading)
        else:
            yield each.name, outer


def collect_groups(parameters: Iterable[Parameter], values: dict[str, Any]) -> dict[str, Any]:
    """Reverse `expand_groups`: build the arguments for `parameters` from the parsed values."""
    arguments = {}
    for each in parameters:
        group: Any = each.annotation
        if isinstance(group, type) and is_dataclass(group):
            arguments[each.name] = group(**collect_groups(_fields_as_parameters(group), values))
        else:
            arguments[each.name] = values[each.name]
    return arguments


def _fields_as_parameters(group: Any) -> Iterator[Parameter]:
    for each in fields(group):
        default = Parameter.empty if each.default is MISSING else each.default
        yield Parameter(each.name, Parameter.KEYWORD_ONLY, annotation=each.type, default=default)
