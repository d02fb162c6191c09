"""Registers the built-in placement strategies and filters through the plugin hooks.

The code that assembles a process passes this module to `diegod.plugins.load_plugins`. The factories
import lazily, because only the brain needs numpy.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

from diegod.plugins import FilterPlugin, StrategyPlugin, hookimpl

if TYPE_CHECKING:
    from diegod.contracts.strategy import PlacementFilter, PlacementStrategy

#: In evaluation order. The first filter that rejects a cell supplies the reason.
_FILTERS = {
    "cell": "a workload that is pinned to a cell runs only there",
    "health": "the cell is healthy",
    "cordon": "the cell is neither cordoned nor being drained",
    "rootfs": "the cell provides the workload's root file system",
    "backend-choice": "the cell has the workload's backend, which supports its options and size",
    "placement-tags": "the cell has the workload's tags, and requires no others",
    "constraints": "the cell meets the workload's constraints: zone, os, arch, tags",
    "host-folders": "the cell allows the host directories that the workload mounts",
    "features": "the cell's version of diegod supports every field that the workload uses",
    "host-access": "the cell allows the domain to use a host path as rootfs, or the exec backend",
    "path-locations": "the workload's host paths have their data on the cell, or are unused",
    "grants": "the domain has a grant on the cell for what the workload uses of the host",
    "volumes": "the workload's volumes are on the cell, or have no data yet",
    "crowding": "the cell and its zone have fewer instances than the LRP allows",
    "host-ports": "no other workload on the cell uses the same host port",
    "memory": "the cell has enough free memory",
    "disk": "the cell has enough free disk space",
    "containers": "the cell is below its container limit",
    "cpu": "the cell has enough unreserved CPU, if its settings limit CPU",
    "pids": "the cell has enough unreserved PIDs, if its settings limit PIDs",
}


def _make_spread() -> "PlacementStrategy":
    from diegod.scheduler.strategies.spread import Spread

    return Spread()


def _make_binpack() -> "PlacementStrategy":
    from diegod.scheduler.strategies.binpack import Binpack

    return Binpack()


def _make_random() -> "PlacementStrategy":
    from diegod.scheduler.strategies.random import Random

    return Random()


def with_weights(
    strategies: "Mapping[str, PlacementStrategy]", starting_weight: float, binpack_weight: float
) -> "dict[str, PlacementStrategy]":
    """Return the strategies, with these weights applied to the built-in `Spread`.

    A third-party strategy that is also named "spread" is left unchanged.
    """
    from diegod.scheduler.strategies.spread import Spread

    return {
        name: Spread(starting_weight, binpack_weight) if isinstance(each, Spread) else each
        for name, each in strategies.items()
    }


def _filter_factory(name: str) -> Callable[[], "PlacementFilter"]:
    def make() -> "PlacementFilter":
        from diegod.scheduler.core.auction.filters import BUILTIN

        return BUILTIN[name]

    return make


@hookimpl
def diegod_strategies() -> Iterator[StrategyPlugin]:
    yield StrategyPlugin(
        "spread", 1, _make_spread, "spreads across zones, then cells, then by load"
    )
    yield StrategyPlugin(
        "binpack", 1, _make_binpack, "spreads across zones, then picks the fullest cell that fits"
    )
    yield StrategyPlugin("random", 1, _make_random, "picks any cell with enough capacity")


@hookimpl
def diegod_filters() -> Iterator[FilterPlugin]:
    for name, description in _FILTERS.items():
        yield FilterPlugin(name, 1, _filter_factory(name), description)
