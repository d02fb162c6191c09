"""The update policy of an LRP, with the defaults filled in.

The BBS fills in the defaults when it accepts an LRP, but an LRP that was stored before update
policies existed has no policy.
"""

from dataclasses import dataclass

from diegod.models.lifecycle.retirement import max_unavailable, starts_first
from diegod.models.validation.defaults import value_of
from diegod.v1.definition_pb2 import UpdatePolicy
from diegod.v1.record_pb2 import DesiredLrp


@dataclass(frozen=True)
class UpdateRules:
    starts_first: bool  # a new instance runs before the one that it replaces stops
    recreates: bool  # all old instances stop before any new one is created
    max_in_flight: int
    max_unavailable: int
    canaries: int
    min_healthy_s: float
    progress_deadline_s: float

    @classmethod
    def of(cls, desired: DesiredLrp) -> "UpdateRules":
        update = desired.update
        recreates = update.strategy == UpdatePolicy.RECREATE
        return cls(
            starts_first(desired),
            recreates,
            max_in_flight=max(1, update.max_in_flight),
            max_unavailable=max_unavailable(desired),
            canaries=0 if recreates else update.canaries,
            min_healthy_s=value_of(update, "min_healthy_ms") / 1000,
            progress_deadline_s=value_of(update, "progress_deadline_ms") / 1000,
        )
