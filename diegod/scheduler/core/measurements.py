"""Computes the load of each cell's machine from its counters, for placement plugins.

Measurements exist only in the active brain's memory. They are neither stored nor replicated.
"""

from collections.abc import Mapping
from typing import NamedTuple

from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.v1.container_pb2 import CellUsage

_MIB = 1024 * 1024


class Measurement(NamedTuple):
    """One row of `contracts.strategy.CellMeasurements`."""

    at: float  # the cluster's time
    cpus: int
    cpu_percent: float
    memory_mb: float
    memory_mb_total: float
    containers: int = 0
    reserved_mb: int = 0


class Meter:
    """Turns two consecutive readings of a cell into a measurement."""

    def __init__(self) -> None:
        self._readings: dict[str, tuple[CellUsage, int, int]] = {}
        self.measurements: Mapping[str, Measurement] = {}

    def add(
        self, hosts: Mapping[str, CellUsage], loads: Mapping[str, CellLoad], now: float
    ) -> None:
        """Add the readings in `hosts`. `loads` has every present cell, and the others are dropped.

        A measurement includes only the containers that had started before its first reading.
        """
        found = {name: each for name, each in self.measurements.items() if name in loads}
        self._readings = {name: each for name, each in self._readings.items() if name in loads}
        for name in hosts.keys() & loads.keys():
            usage, load = hosts[name], loads[name]
            if name in self._readings:
                before, containers, reserved_mb = self._readings[name]
                elapsed, busy = usage.at_ns - before.at_ns, usage.host.cpu_ns - before.host.cpu_ns
                if elapsed > 0 and busy >= 0:  # otherwise the machine has rebooted
                    found[name] = Measurement(
                        now,
                        usage.cpus,
                        min(100 * busy / elapsed, 100.0 * usage.cpus),
                        usage.host.memory_bytes / _MIB,
                        usage.host.memory_bytes_max / _MIB,
                        min(containers, load.containers),
                        min(reserved_mb, load.memory_mb),
                    )
            started = max(load.containers - load.starting, 0)
            share_mb = load.memory_mb * started // max(load.containers, 1)
            self._readings[name] = usage, started, share_mb
        self.measurements = found
