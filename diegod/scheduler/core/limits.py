"""The timeouts of convergence, in seconds."""

from dataclasses import dataclass

from diegod.models.cluster.mass_loss import MassLossLimits


@dataclass(frozen=True)
class ConvergenceLimits(MassLossLimits):
    take_up_s: float = 10.0  # a placement that is not claimed in this time is withdrawn
    full_pass_s: float = 30.0  # the interval between passes over all rows
