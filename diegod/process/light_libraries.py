"""Loads libraries without what they bring along and nobody here asks for.

That is a tenth of a role's start, and 6 MB of its memory. Import this before any of them.
"""

import sys
import typing
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from types import ModuleType


@contextmanager
def _instead(name: str, module: ModuleType | None) -> Iterator[None]:
    """Whoever imports `name` in this block gets `module`; None: it is not to be had. Afterwards it
    can be imported as ever."""
    if name in sys.modules:
        yield
        return
    sys.modules[name] = module  # type: ignore[assignment]  # None is Python's own sign
    try:
        yield
    finally:
        if sys.modules.get(name) is module:
            sys.modules.pop(name, None)


def _stand_in(name: str, **known: object) -> ModuleType:
    """Has what is `known`. A later release of a library may ask for more: it gets that from the
    real module."""
    module = ModuleType(name)

    def from_real_module(attribute: str) -> object:
        if attribute.startswith("__"):  # Python's own questions, at each import
            raise AttributeError(attribute)
        if sys.modules.get(name) is module:
            del sys.modules[name]
        return getattr(import_module(name), attribute)

    module.__dict__.update(known, __getattr__=from_real_module)
    return module


def _load_structlog() -> None:
    """Without rich, which it would take for tracebacks in colours."""
    with _instead("rich", None):
        import structlog  # noqa: F401


def _load_protobuf() -> None:
    """Without messages in pure Python, where they are in C."""
    from google.protobuf.internal import api_implementation

    if api_implementation.Type() == "python":
        return
    name = "google.protobuf.internal.python_message"
    with _instead(name, _stand_in(name)):
        from google.protobuf.internal import builder  # noqa: F401


def _load_grpc() -> None:
    """Without what typing has, and later versions of it will have."""
    later = _stand_in("typing_extensions", Self=typing.Self, override=lambda method: method)
    with _instead("typing_extensions", later):
        import grpc.aio  # noqa: F401


_load_structlog()
_load_protobuf()
_load_grpc()
