"""Generates the tables of spec fields, with their types, defaults, bounds and descriptions.

The descriptions are the comments in definition.proto. Defaults and bounds are found by running
`fill_defaults` and admission on sample definitions. A default that admission does not store is
taken from the end of the comment ("; default 64").
"""

import re
from collections.abc import Iterator
from functools import cache
from typing import Any
from unittest import mock

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

from diegod.models.descriptors import fields, is_map
from diegod.models.validation import admission, field_rules
from diegod.specs.reader import KINDS
from diegod.v1.definition_pb2 import Action

from . import comments
from .markdown import amount, code, prose, table, valued

_KINDS_OF_NUMBERS = (
    FieldDescriptor.CPPTYPE_INT32,
    FieldDescriptor.CPPTYPE_INT64,
    FieldDescriptor.CPPTYPE_UINT32,
    FieldDescriptor.CPPTYPE_UINT64,
)
#: Defaults that depend on other fields.
_DERIVED = {
    "diegod.v1.PortMapping.name": "the port number",
    "diegod.v1.Dependency.condition": "`HEALTHY` for an LRP, `SUCCEEDED` for a task",
}
_UNITS = {"ms": "milliseconds", "s": "seconds", "mb": "MB"}
_STATED_DEFAULT = re.compile(r"; default ([^;]+)$")
#: Values keyed by message and field.
Facts = dict[tuple[str, str], dict[str, str]]


def document(kind: str) -> str:
    """Return the table of top-level fields for this kind of document."""
    message = KINDS[kind]()
    required = {found.path for found in admission.problems(message) if _is_missing(found.message)}
    return _of_message(message.DESCRIPTOR, required)


def parts() -> str:
    """Return a heading and a table for each nested message."""
    shown = []
    for part in _parts():
        said = prose(comments.of_protos().get(part.full_name, ""))
        shown.append(f"### {part.name}\n\n{said}{chr(10) * 2 if said else ''}{_of_message(part)}")
    return "\n".join(shown)


def _is_missing(message: str) -> bool:
    return message.startswith("is required")


def _parts() -> list[Descriptor]:
    """List the nested messages in the order of their first appearance in the documents."""
    documents = [kind.DESCRIPTOR for kind in KINDS.values()]
    found: list[Descriptor] = []
    waiting = list(documents)
    while waiting:
        for field in waiting.pop(0).fields:
            part = field.message_type
            if part and not part.GetOptions().map_entry and part not in [*documents, *found]:
                found.append(part)
                waiting.append(part)
    return found


def _of_message(message: Descriptor, required: set[str] | None = None) -> str:
    rows = []
    for field in message.fields:
        default = "required" if field.name in (required or ()) else _default(field)
        allowed = _united(_bounds().get((message.full_name, field.name), {}))
        rows.append((code(field.name), _type(field), default, allowed, _description(field)))
    return table(("field", "type", "default", "allowed values", "description"), rows)


def _default(field: FieldDescriptor) -> str:
    message, _, name = field.full_name.rpartition(".")
    written = _defaults().get((message, name), {})
    if field.full_name in _DERIVED or written:
        return _DERIVED.get(field.full_name) or _united(written)
    if stated := _STATED_DEFAULT.search(comments.of_protos().get(field.full_name, "")):
        return stated[1] if " " in stated[1] else code(stated[1])
    if field.enum_type is not None:
        return code(field.enum_type.values[0].name)
    return code("false") if field.cpp_type == FieldDescriptor.CPPTYPE_BOOL else ""


def _united(values: dict[str, str]) -> str:
    """Format the usual value, followed by any exceptions and where they apply."""
    usual, *others = list(dict.fromkeys(values.values())) or [""]
    places = {value: place for place, value in reversed(values.items())}
    return "; ".join([usual, *(f"in `{places[other]}` {other}" for other in others)])


def _description(field: FieldDescriptor) -> str:
    """Return the field's comment without its default, which has its own column."""
    comment = comments.of_protos().get(field.full_name, "")
    return prose(_STATED_DEFAULT.sub("", comment)).removesuffix(".")


def _type(field: FieldDescriptor) -> str:
    if is_map(field):
        assert field.message_type is not None
        value = field.message_type.fields_by_name["value"]
        is_text = value.cpp_type == FieldDescriptor.CPPTYPE_STRING
        return "map of strings" if is_text else "map of integers"
    word = _word(field)
    return f"list of {word}" if field.is_repeated else word


def _word(field: FieldDescriptor) -> str:
    if field.message_type is not None:
        name = field.message_type.name
        own = {kind.DESCRIPTOR.name: word for word, kind in KINDS.items()}
        return f"[{name}](#{own.get(name, name.lower())})"
    if field.enum_type is not None:
        return ", ".join(
            code(each.name) for each in field.enum_type.values if each.name != "DEFAULT"
        )
    if field.cpp_type in _KINDS_OF_NUMBERS:
        unit = _UNITS.get(field.name.rpartition("_")[2])
        return f"integer ({unit})" if unit else "integer"
    if field.cpp_type in (FieldDescriptor.CPPTYPE_DOUBLE, FieldDescriptor.CPPTYPE_FLOAT):
        return "number"
    return "boolean" if field.cpp_type == FieldDescriptor.CPPTYPE_BOOL else "string"


@cache
def _defaults() -> Facts:
    """Return the defaults that admission fills into a definition with all submessages empty."""
    found: Facts = {}
    for kind in KINDS.values():
        definition: Any = kind()
        _populate(definition, scalars=False)
        if hasattr(definition, "completion_callback_url"):
            definition.completion_callback_url = "http://example.com"
        before = {path: value for path, _, _, value in _given(definition)}
        if not isinstance(definition, (KINDS["domain"], KINDS["volume"], KINDS["database"])):
            admission.fill_defaults(definition)
        for path, message, field, value in _given(definition):
            if path not in before:
                shown = code(value) if isinstance(value, str) else valued(field.name, value)
                found.setdefault((message, field.name), {})[_around(path)] = shown
    return found


def _around(path: str) -> str:
    """Return the name of the parent field in a path, such as "startup_checks"."""
    around = re.sub(r"\[\d+\]", "", path).rpartition(".")[0]
    return around.rpartition(".")[2]


@cache
def _bounds() -> Facts:
    """Return the bounds that admission enforces on each number and string."""
    found: Facts = {}
    for kind in KINDS.values():
        definition = kind()
        _populate(definition, scalars=True)
        places = {path: (message, field) for path, message, field, _ in _given(definition)}

        def note(path: str, bounds: str, places: Any = places) -> list[Any]:
            if path in places:
                message, field = places[path]
                found.setdefault((message, field.name), {})[_around(path)] = bounds
            return []

        def between(path: str, _: int, lowest: int, highest: int, note: Any = note) -> list[Any]:
            name = path.rpartition(".")[2]
            meant = amount(name, highest)
            return list(note(path, f"{lowest}–{highest}" + (f" ({meant})" if meant else "")))

        def at_most_bytes(path: str, _: str, bytes_max: int, note: Any = note) -> list[Any]:
            return list(note(path, f"at most {amount('bytes', bytes_max)}"))

        with (
            mock.patch.object(field_rules, "between", between),
            mock.patch.object(field_rules, "at_most_bytes", at_most_bytes),
        ):
            admission.problems(definition)
    return found


def _populate(message: Message, *, scalars: bool) -> None:
    """Add every possible submessage to a message, and optionally set its scalar fields."""
    if isinstance(message, Action):
        _populate_action(message, scalars=scalars)
        return
    for field in fields(message):
        if is_map(field):
            continue
        if field.message_type is None:
            if scalars:
                _populate_scalar(message, field)
        elif field.is_repeated:
            _populate_list(message, field, scalars=scalars)
        else:
            getattr(message, field.name).SetInParent()
            _populate(getattr(message, field.name), scalars=scalars)


def _populate_action(action: Action, *, scalars: bool) -> None:
    """Add one action of each kind. Nested actions are `run` actions, to end the recursion."""
    for kind in fields(action):
        part = getattr(action.serial.actions.add(), kind.name)
        part.SetInParent()
        for field in fields(part):
            if field.message_type == Action.DESCRIPTOR and field.is_repeated:
                getattr(part, field.name).add().run.SetInParent()
            elif field.message_type == Action.DESCRIPTOR:
                getattr(part, field.name).run.SetInParent()
            elif field.message_type is not None and not is_map(field):
                _populate_list(part, field, scalars=scalars)
            elif scalars and not is_map(field):
                _populate_scalar(part, field)


def _populate_list(message: Message, field: FieldDescriptor, *, scalars: bool) -> None:
    """Add one item to the list, or one of each variant if the item type has several."""
    assert field.message_type is not None
    choices = [each for union in field.message_type.oneofs for each in union.fields]
    for choice in [each.name for each in choices if each.message_type] or [""]:
        part = getattr(message, field.name).add()
        _populate(part, scalars=scalars)
        if choice:
            getattr(part, choice).SetInParent()
            _populate(getattr(part, choice), scalars=scalars)


def _populate_scalar(message: Message, field: FieldDescriptor) -> None:
    value: Any = "x" if field.cpp_type == FieldDescriptor.CPPTYPE_STRING else 1
    if field.is_repeated:
        getattr(message, field.name).append(value)
    elif field.enum_type is None:
        setattr(message, field.name, value)


def _given(message: Message, around: str = "") -> Iterator[tuple[str, str, FieldDescriptor, Any]]:
    """Yield the path, message, field and value of each scalar that is set."""
    for field, value in message.ListFields():
        path = f"{around}{field.name}"
        if is_map(field):
            continue
        if field.message_type is None:
            yield path, message.DESCRIPTOR.full_name, field, value
        elif field.is_repeated:
            for number, part in enumerate(value):
                yield from _given(part, f"{path}[{number}].")
        else:
            yield from _given(value, f"{path}.")
