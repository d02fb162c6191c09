"""The built-in strategies and filters are registered through the public plugin hooks."""

import subprocess
import sys

from diegod.plugins import load_plugins
from diegod.scheduler import builtin
from diegod.scheduler.core.auction.filters import BUILTIN
from diegod.scheduler.strategies.spread import Spread


def test_registry_has_the_builtin_strategies_and_filters() -> None:
    plugins = load_plugins([builtin], load_entry_points=False)
    assert [str(entry.state) for entry in plugins.entries] == ["ready"] * 23
    assert isinstance(plugins.strategies["spread"].factory(), Spread)
    made = {name: plugin.factory() for name, plugin in plugins.filters.items()}
    assert made == BUILTIN


def test_listing_the_filters_does_not_import_numpy() -> None:
    code = "import sys, diegod.scheduler.builtin as b; list(b.diegod_filters()); "
    code += "sys.exit('numpy' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0
