"""`value`: a decorator for immutable dataclasses that are created thousands of times a second."""

from dataclasses import dataclass, field
from typing import TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def value(cls: type[T]) -> type[T]:
    """Create a dataclass that only the type checker treats as frozen.

    A class that is frozen at run time takes four times as long to instantiate. Do not use this for
    objects that plugins or clients receive, because their code is not type-checked.
    """
    return dataclass(slots=True, unsafe_hash=True)(cls)
