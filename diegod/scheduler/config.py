"""The configuration of a brain."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from math import ceil

from diegod.contracts.strategy import PlacementFilter, PlacementStrategy
from diegod.models.arrays.elements import TASK_ARRAYS
from diegod.models.definitions.features import (
    BACKEND_CHOICE,
    DATABASE_MEMBERS,
    PLACEMENT_PARAMETERS,
    VOLUME_MOVES,
)
from diegod.models.lifecycle.apps import APP_EXPIRY
from diegod.models.lifecycle.autoscaling import AUTOSCALING
from diegod.models.lifecycle.dependencies import WAITING_VERSIONS
from diegod.models.lifecycle.standbys import STANDBYS
from diegod.scheduler.core.auction.run import PlacementRules
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.lock import TTL_S
from diegod.scheduler.strategies.spread import Spread
from diegod.v1.definition_pb2 import DomainQuota
from diegod.v1.record_pb2 import BrainSettings


@dataclass(frozen=True)
class BrainConfig:
    name: str
    strategies: Mapping[str, PlacementStrategy]
    filters: Mapping[str, PlacementFilter]
    default_strategy: str
    limits: ConvergenceLimits = field(default_factory=ConvergenceLimits)
    address: str = ""  # where other nodes reach this brain
    starting_max: int = 0  # how many containers may start at a time; 0 means no limit
    ignored_filters: Sequence[str] = ()  # the names of the disabled placement filters
    quota: DomainQuota | None = None  # the default for domains without their own quota
    rebalance_moves_max: int = 0  # how many instances are moved after a cell has joined

    def __post_init__(self) -> None:
        if (strategy := self.default_strategy) not in self.strategies:
            known = ", ".join(self.strategies) or "none"
            raise ValueError(f'unknown placement strategy "{strategy}"; available: {known}')

    def placement_rules(self) -> PlacementRules:
        quota = self.quota or DomainQuota()
        return PlacementRules(
            self.strategies, self.filters, self.default_strategy, self.starting_max, quota
        )

    def published(self) -> BrainSettings:
        """Return the settings that the brain publishes in the brain lock's record."""
        settings = BrainSettings(
            features=[
                PLACEMENT_PARAMETERS,  # see `models.cluster.oldest_release`
                # For 0.6 only: its members reject a field unless the brain reports its feature.
                *(WAITING_VERSIONS, STANDBYS, AUTOSCALING, APP_EXPIRY, TASK_ARRAYS),
                *(VOLUME_MOVES, DATABASE_MEMBERS, BACKEND_CHOICE),
            ],
            strategy=self.default_strategy,
            mass_loss_percent=self.limits.mass_loss_percent,
            mass_loss_cells_min=self.limits.mass_loss_cells_min,
            mass_loss_hold_s=int(self.limits.mass_loss_hold_s),
            lease_ttl_s=int(TTL_S),
            take_up_s=int(self.limits.take_up_s),
            full_pass_s=ceil(self.limits.full_pass_s),
            address=self.address,
            starting_max=self.starting_max,
            ignored_filters=self.ignored_filters,
            quota=self.quota,
        )
        if isinstance(spread := self.strategies.get("spread"), Spread):
            settings.starting_weight = spread.starting_weight
            settings.binpack_weight = spread.binpack_weight
        return settings
