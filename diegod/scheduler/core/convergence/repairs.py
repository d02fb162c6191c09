"""The result of a convergence pass, and the planner that collects it."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from diegod.models.cluster.mass_loss import MassLoss
from diegod.models.cluster.outages import deadline
from diegod.models.timestamps import seconds
from diegod.models.values import value
from diegod.scheduler.core.decision import Action, Decision, RowVersion
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.core.snapshot import ClusterSnapshot, Key
from diegod.v1.record_pb2 import Cell


@value
class Deadline:
    """Time alone makes this key worth looking at again."""

    at: float
    key: Key


@dataclass(frozen=True)
class Repairs:
    """To be carried out in order: a replacement may need the row before it to be gone."""

    decisions: tuple[Decision, ...]
    deadlines: tuple[Deadline, ...]
    reviewed: tuple[Key, ...]
    mass_loss: MassLoss | None
    troubles: tuple[str, ...] = ()  # what can't be done, and would not be noticed otherwise

    @property
    def next_deadline(self) -> float | None:
        return min((deadline.at for deadline in self.deadlines), default=None)


@dataclass
class RepairPlanner:
    """One pass: what it sees, and what it has written down so far."""

    snapshot: ClusterSnapshot
    now: float
    limits: ConvergenceLimits
    mass_loss: MassLoss | None
    tended_since: float = 0.0  # before that there may have been no brain to do anything
    sent: Collection[RowVersion] = ()  # decided before, and not yet seen to have happened
    queued_until: Mapping[str, float] = field(default_factory=dict)  # see `new_lrps`
    decisions: list[Decision] = field(default_factory=list)
    deadlines: list[Deadline] = field(default_factory=list)
    troubles: list[str] = field(default_factory=list)
    array_elements: int = 0  # how many elements of task arrays the decisions change

    def decide(self, key: Key, action: Action, reason: str) -> None:
        self.decisions.append(Decision(action, reason, key))

    def decide_unless_held(
        self, key: Key, steps: Sequence[tuple[Action, str]], cell_id: str = ""
    ) -> bool:
        """Steps that end or replace something: all of them, or none while a mass loss holds.

        They concern what is on `cell_id`; nothing waits for a cell that never comes back.
        """
        if self.mass_loss is not None and not self.snapshot.is_given_up(cell_id):
            self.deadlines.append(Deadline(self.mass_loss.until, key))
            return False
        for action, reason in steps:
            self.decide(key, action, reason)
        return True

    def deadline(self, since: float, after_s: float) -> float:
        """When something has had so much time since then; a standstill is no time."""
        return deadline(since, after_s, self.snapshot.standstills)

    def drain_deadline(self, cell: Cell) -> float:
        began_at = seconds(cell.drain.began_at)
        return self.deadline(began_at, seconds(cell.drain.deadline_at) - began_at)

    def is_due(self, key: Key, at: float) -> bool:
        """Whether that moment has come; if not, it is a deadline."""
        if self.now >= at:
            return True
        self.deadlines.append(Deadline(at, key))
        return False
