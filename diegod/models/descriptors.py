"""Helpers for inspecting the fields of protobuf messages."""

from typing import cast

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message


def field_named(message: Message, name: str) -> FieldDescriptor | None:
    return cast(FieldDescriptor | None, message.DESCRIPTOR.fields_by_name.get(name))


def fields(message: Message) -> list[FieldDescriptor]:
    """Return the message's fields in the order of the .proto file."""
    return cast(list[FieldDescriptor], list(message.DESCRIPTOR.fields))


def is_map(field: FieldDescriptor) -> bool:
    entry = field.message_type
    return entry is not None and bool(entry.GetOptions().map_entry)
