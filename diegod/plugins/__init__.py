"""Plugin discovery and registration, for every kind of plugin.

A plugin is a module with functions marked `@hookimpl` (`hookspecs` lists the hooks). Its
distribution declares an entry point in the group `diegod`:

    [project.entry-points.diegod]
    acme = "acme_backend"

    # acme_backend/__init__.py
    from diegod.plugins import BackendPlugin, hookimpl

    @hookimpl
    def diegod_backends():
        yield BackendPlugin(name="acme", interface_version=1, factory=AcmeBackend)

Built-in plugins use the same hooks. `load_plugins` (in `manager`) discovers all plugins, and
`diegod plugin ls` shows the state of each. This package and `diegod.contracts` are the public API
that a plugin imports.

Does not belong here: any implementation.
"""

from diegod.plugins.hookspecs import hookimpl
from diegod.plugins.manager import PluginEntry, Plugins, PluginState, load_plugins
from diegod.plugins.types import (
    BackendPlugin,
    BuilderPlugin,
    CheckPlugin,
    DatabasePlugin,
    FilterPlugin,
    RoutePlugin,
    StrategyPlugin,
    VolumePlugin,
)

__all__ = [
    "BackendPlugin",
    "BuilderPlugin",
    "CheckPlugin",
    "DatabasePlugin",
    "FilterPlugin",
    "PluginEntry",
    "PluginState",
    "Plugins",
    "RoutePlugin",
    "StrategyPlugin",
    "VolumePlugin",
    "hookimpl",
    "load_plugins",
]
