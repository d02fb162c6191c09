"""Two placement strategies: one reads measurements, and the other a parameter and a tag."""

import math

import numpy as np

from diegod.plugins import StrategyPlugin, hookimpl

#: A cell that has not been measured for this long may be overloaded.
STALE_S = 60
#: What a new container is assumed to use until a measurement includes it. 100 is one CPU.
ASSUMED_CPU_PERCENT = 50


class LeastLoaded:
    """Choose the cell whose scarcer resource, CPU or memory, is least used."""

    def score(self, cells, work):
        measured = cells.measured
        # Without the unmeasured containers, a burst would all go to the cell that was idle.
        cpu = measured.cpu_percent + ASSUMED_CPU_PERCENT * cells.containers_unmeasured
        memory = measured.memory_mb + cells.memory_mb_unmeasured
        load = np.maximum(
            cpu / (100 * measured.cpus), memory / np.maximum(measured.memory_mb_total, 1)
        )
        return load + (measured.age_s > STALE_S)


class CheapestThatFits:
    """Choose the cell with the lowest price. The filters have removed those that are too full.

    A cell's price is its tag `price`. The workload's parameter `price-tag` selects another tag.
    """

    def score(self, cells, work):
        tag = "tag." + work.parameter("price-tag", "price")
        prices = np.array([price_of(each.get(tag, "")) for each in cells.attributes])
        # A cell without a price is the last choice.
        return np.where(np.isfinite(prices), prices, np.finfo(float).max)


def price_of(text):
    try:
        return float(text)
    except ValueError:
        return math.inf


@hookimpl
def diegod_strategies():
    yield StrategyPlugin("least-loaded", "1.11", LeastLoaded, "picks the least used machine")
    yield StrategyPlugin("cheapest", "1.11", CheapestThatFits, "picks the cheapest cell that fits")
