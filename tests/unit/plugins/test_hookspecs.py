"""Every hook's docstring has an example that works unmodified."""

import inspect
import textwrap
from types import ModuleType

import pytest

from diegod.plugins import hookspecs, load_plugins

HOOKS = sorted(name for name in vars(hookspecs) if name.startswith("diegod_"))
OFFERED = {
    "diegod_backends": ("backend", "acme"),
    "diegod_builders": ("builder", "acme"),
    "diegod_checks": ("check", "banner"),
    "diegod_database_engines": ("database-engine", "acme"),
    "diegod_filters": ("filter", "calm"),
    "diegod_route_emitters": ("route-emitter", "acme"),
    "diegod_strategies": ("strategy", "roomy"),
    "diegod_volume_drivers": ("volume-driver", "acme"),
}


def example(hook: str) -> str:
    """Return the indented part of the hook's docstring."""
    doc = inspect.getdoc(getattr(hookspecs, hook)) or ""
    lines = [line for line in doc.splitlines() if line.startswith("    ") or not line]
    return textwrap.dedent("\n".join(lines))


def test_the_cases_cover_every_hook() -> None:
    assert sorted(OFFERED) == HOOKS


@pytest.mark.parametrize("hook", HOOKS)
def test_the_example_is_a_working_plugin(hook: str) -> None:
    module = ModuleType("example")
    exec(example(hook), module.__dict__)
    (entry,) = load_plugins([module], load_entry_points=False).entries
    assert (entry.kind, entry.name) == OFFERED[hook]
    assert entry.record is not None
