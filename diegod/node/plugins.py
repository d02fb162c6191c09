"""Loads the installed plugins, including the built-in ones."""

from functools import cache

from diegod.builders import builtin as builders_builtin
from diegod.cellruntime import builtin as cell_builtin
from diegod.config.schema import Settings
from diegod.engines import builtin as engines_builtin
from diegod.plugins.manager import Plugins, load_plugins
from diegod.router import builtin as router_builtin
from diegod.scheduler import builtin as scheduler_builtin


@cache
def load_all_plugins() -> Plugins:
    """Load the plugins once per process, since they do not change while it runs."""
    own = [cell_builtin, scheduler_builtin, router_builtin, builders_builtin, engines_builtin]
    return load_plugins(own)


def backend_settings(name: str, settings: Settings) -> dict[str, object]:
    """Return a backend's own settings, completed with those of the machine."""
    given: dict[str, object] = dict(settings.backends.get(name, {}))
    if settings.cell.images.preloaded:
        given.setdefault("preloaded", dict(settings.cell.images.preloaded))
    record = load_all_plugins().backends.get(name)
    if name == "runc" and record and str(record.interface_version) == "1":  # before `Owner.host`
        given.setdefault("run_dir", settings.node.run_dir)
        given.setdefault("address", settings.node.advertise or settings.node.bind)
        if settings.cell.container_subnet:
            given.setdefault("subnet", settings.cell.container_subnet)
    return given
