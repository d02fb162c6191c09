"""The plugin hooks. A plugin implements the ones that it needs and marks them with `@hookimpl`.

A hook returns or yields any number of plugin records. It is called once at startup and must do no
real work: each record's factory creates the implementation later, when it is needed.
"""

from collections.abc import Iterable

import pluggy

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

PROJECT = "diegod"

hookspec = pluggy.HookspecMarker(PROJECT)
hookimpl = pluggy.HookimplMarker(PROJECT)


@hookspec
def diegod_backends() -> Iterable[BackendPlugin]:
    """Return container backends. A cell uses those that its configuration lists.

        from diegod.plugins import BackendPlugin, hookimpl

        def make(owner, state_dir, settings):
            from acme_backend.backend import AcmeBackend  # imported only if a cell uses it

            return AcmeBackend(owner, state_dir, settings)

        @hookimpl
        def diegod_backends():
            yield BackendPlugin(name="acme", interface_version=1, factory=make)

    Interface: `diegod.contracts.backend`. Test suite: `diegod.testing.backend_suite`.
    """
    return ()


@hookspec
def diegod_checks() -> Iterable[CheckPlugin]:
    """Return health checks. A definition selects this example with `plugin_check: {name: banner}`.

        from diegod.contracts.check import Unhealthy
        from diegod.plugins import CheckPlugin, hookimpl

        class Banner:
            \"\"\"Passes if the server sends a banner, as an SMTP server does.\"\"\"

            def __init__(self, port):
                self.port = port

            async def probe(self, target, timeout_s):
                async with asyncio.timeout(timeout_s):
                    reader, writer = await asyncio.open_connection(
                        target.address, target.ports[self.port]
                    )
                    banner = await reader.readline()
                    writer.close()
                return None if banner else Unhealthy(f"port {self.port} sent no banner")

        @hookimpl
        def diegod_checks():
            make = lambda check: Banner(int(check.plugin_check.settings["port"]))
            yield CheckPlugin(name="banner", interface_version=1, factory=make)

    Interface: `diegod.contracts.check`.
    """
    return ()


@hookspec
def diegod_strategies() -> Iterable[StrategyPlugin]:
    """Return placement strategies. A definition or the brain's configuration selects one by name.

        from diegod.plugins import StrategyPlugin, hookimpl

        class MostFreeMemory:
            def score(self, cells, work):
                return -cells.memory_mb_free.astype(float)  # the lowest score wins

        @hookimpl
        def diegod_strategies():
            yield StrategyPlugin(name="roomy", interface_version=1, factory=MostFreeMemory)

    Interface: `diegod.contracts.strategy`.
    """
    return ()


@hookspec
def diegod_filters() -> Iterable[FilterPlugin]:
    """Return placement filters, which restrict where workloads run. Every installed filter applies.

        from diegod.plugins import FilterPlugin, hookimpl

        class NotWhileStarting:
            def admits(self, cells, work):
                return cells.starting < 10

            def explain(self, cells, work, refused):
                return "ten or more containers are starting"

        @hookimpl
        def diegod_filters():
            yield FilterPlugin(name="calm", interface_version=1, factory=NotWhileStarting)

    Interface: `diegod.contracts.strategy`.
    """
    return ()


@hookspec
def diegod_volume_drivers() -> Iterable[VolumePlugin]:
    """Return volume drivers. A cell loads those that are listed under `[cell.volumes.drivers]`.

    `volume create --driver` selects one by name.

        from diegod.plugins import VolumePlugin, hookimpl

        def make(state_dir, settings):
            from acme_volumes.driver import AcmeDriver  # imported only if a cell uses it

            return AcmeDriver(state_dir, settings)

        @hookimpl
        def diegod_volume_drivers():
            yield VolumePlugin(name="acme", interface_version=1, factory=make)

    Interface: `diegod.contracts.volume`. Test suite: `diegod.testing.suite_volume_driver`.
    """
    return ()


@hookspec
def diegod_route_emitters() -> Iterable[RoutePlugin]:
    """Return route emitters. A router loads those that are listed under `[router.emitters]`.

        from diegod.plugins import RoutePlugin, hookimpl

        def make(state_dir, settings):
            from acme_routes.emitter import AcmeEmitter  # imported only if a router uses it

            return AcmeEmitter(settings)

        @hookimpl
        def diegod_route_emitters():
            yield RoutePlugin(name="acme", interface_version=1, factory=make)

    Interface: `diegod.contracts.routes`. Test suite: `diegod.testing.suite_route_emitter`.
    """
    return ()


@hookspec
def diegod_builders() -> Iterable[BuilderPlugin]:
    """Return builders. `diegod push` uses the one that detects the source, or `--builder NAME`.

        from diegod.plugins import BuilderPlugin, hookimpl

        def make():
            from acme_builder.builder import AcmeBuilder  # imported only by `diegod push`

            return AcmeBuilder()

        @hookimpl
        def diegod_builders():
            yield BuilderPlugin("acme", "1.6", make, looks_for="acme.toml")

    Interface: `diegod.contracts.builder`. Test suite: `diegod.testing.suite_builder`.
    """
    return ()


@hookspec
def diegod_database_engines() -> Iterable[DatabasePlugin]:
    """Return database engines, which `diegod db create --engine NAME` selects.

        from diegod.plugins import DatabasePlugin, hookimpl

        def make():
            from acme_database.engine import ACME  # imported only by a client that needs it

            return [ACME]

        @hookimpl
        def diegod_database_engines():
            yield DatabasePlugin("acme", "1.12", make)

    Interface: `diegod.contracts.database`. Test suite: `diegod.testing.suite_database_engine`.
    """
    return ()
