"""Maintains the cell's row in the BBS: the cell's capabilities and its problems.

The row is written when the cell registers. A later change makes the cell register again, which is
rare.
"""

from collections.abc import Callable, Collection, Iterable, Mapping

import structlog

from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.contracts.backend import Capabilities
from diegod.models.definitions.features import CELL_FEATURES
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.v1.record_pb2 import Cell, CellBackend, HostNotice
from diegod.world import Clock

_NOTICES_KEPT = 5

_log = structlog.get_logger(__name__)


class CellRow:
    def __init__(self, cell: Cell, clock: Clock, register_again: Callable[[], None]) -> None:
        """Each registration writes the current value of `cell` to the BBS."""
        self._cell = cell
        self._clock = clock
        self._register_again = register_again
        self._host_features: set[str] = set()

    def offer(
        self, rootfs_providers: Iterable[str], isolation: str, can: Mapping[str, Capabilities]
    ) -> None:
        """Add the backends' features to the row. Values from the settings take precedence.

        `can` maps each rootfs provider to the capabilities of its backend.
        """
        self._cell.features[:] = sorted(CELL_FEATURES | self._host_features)
        self._cell.exec_rootfs_providers[:] = [each for each in can if not can[each].rootfs]
        self._cell.unlimited_rootfs_providers[:] = [each for each in can if not can[each].limits]
        if not self._cell.rootfs_providers:
            self._cell.rootfs_providers.extend(dict.fromkeys(rootfs_providers))
        self._cell.isolation = self._cell.isolation or isolation

    def list_backends(self, backends: Iterable[CellBackend]) -> None:
        del self._cell.backends[:]
        self._cell.backends.extend(backends)

    def allow_capabilities(self, names: Iterable[str]) -> None:
        self._cell.allowed_capabilities[:] = sorted(names)

    def withdraw(self, features: Collection[str]) -> None:
        """Removes the features that this release has, but this cell's backends do not."""
        self._cell.features[:] = [each for each in self._cell.features if each not in features]

    def set_host_feature(self, feature: str, is_supported: bool) -> None:
        """Add or remove a feature that depends on what is installed on the host."""
        if is_supported != (feature in self._host_features):
            self._host_features ^= {feature}
            if self._cell.features:  # otherwise `offer` adds it
                self._cell.features[:] = sorted({*self._cell.features} ^ {feature})
                self._register_again()

    def describe(self, volumes: CellVolumes) -> None:
        del self._cell.volume_drivers[:]
        self._cell.volume_drivers.extend(volumes.drivers.describe())

    def update_drivers(self, volumes: CellVolumes) -> None:
        self.describe(volumes)
        self._register_again()

    def report_disk_problem(self, problem: str) -> None:
        """Reports why the disk cannot take new containers, or "" when it has recovered."""
        self._cell.unhealthy_reason, self._cell.short_of_disk = problem, bool(problem)
        self._register_again()

    def report_notice(self, what: str) -> None:
        """Reports a notice about the host after the cell has registered."""
        self.note(what)
        self._register_again()

    def note(self, what: str) -> None:
        """Log a notice about the host and add it to the row, unless `what` is empty."""
        if what:
            _log.warning("host.notice", what=what)
            at = stamp(int(self._clock.wall() * NS_PER_S))
            del self._cell.notices[: 1 - _NOTICES_KEPT]
            self._cell.notices.append(HostNotice(at=at, what=what))
