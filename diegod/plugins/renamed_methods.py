"""Finds a plugin's methods that have a former name.

diegod never calls such a method. The plugin would lack an optional feature, or its override would
be ignored, so it is rejected instead.
"""

from collections.abc import Callable, Mapping
from functools import wraps
from typing import Any

#: The current name of each renamed method, by the kind of plugin.
_RENAMED: Mapping[str, Mapping[str, str]] = {
    "backend": {
        "guard": "repair_host",
        "lead_datagrams": "set_udp_forwarding",
        "lead_to_services": "configure_service_routing",
        "run_beside": "start_exec",
    },
    "route-emitter": {"look": "check"},
}


def renaming_problem(plugin: object, kind: str) -> str:
    """Return which methods this class or instance must rename, or ""."""
    renamed = _RENAMED.get(kind, {})
    found = [f"{old} to {new}" for old, new in renamed.items() if _has_only(plugin, old, new)]
    return f"diegod does not call former method names: rename {', '.join(found)}" if found else ""


def _has_only(plugin: object, former: str, current: str) -> bool:
    """Whether the most specific definition has the former name, and not the current one."""
    method = getattr(plugin, former, "")
    if not callable(method) and method is not None:  # None disables an inherited method
        return False
    classes = (plugin if isinstance(plugin, type) else type(plugin)).__mro__
    for names in (getattr(each, "__dict__", {}) for each in (plugin, *classes)):
        if former in names or current in names:
            return current not in names
    return not hasattr(plugin, current)  # it delegates with __getattr__


def checked_factory(
    factory: Callable[..., Any], kind: str, error: Callable[[str], Exception]
) -> Callable[..., Any]:
    """Return a factory that raises `error` instead of returning a plugin with a former name."""

    @wraps(factory, updated=())
    def create(*arguments: Any, **keywords: Any) -> Any:
        plugin = factory(*arguments, **keywords)
        if problem := renaming_problem(plugin, kind):
            raise error(f"{type(plugin).__name__} is rejected, because {problem}")
        return plugin

    return create
