"""Defines one item in the auction: a task or an instance that waits for placement.

Does not belong here: building items from rows, and ordering them (`pending_work`).
"""

from typing import TypeAlias

from diegod.contracts.strategy import HostFolderNeed, Work
from diegod.models.validation.defaults import DEFAULT_PRIORITY
from diegod.models.values import value
from diegod.scheduler.core.decision import process_key, task_key
from diegod.scheduler.core.snapshot import TASK, Key
from diegod.v1.record_pb2 import PlacementNeeds

#: The sort key of an item in the auction. It is unique per item.
Turn: TypeAlias = tuple[int, int, float, int, list[str], str, str, int]


@value
class PendingWork:
    """One thing up for auction: the work, and the version of the row that asks for it."""

    work: Work
    row_guid: str  # task_guid or instance_guid
    row_revision: int
    strategy: str = ""  # empty: the brain's default
    placement_error: str = ""  # what the last auction wrote into the row
    waits_for: str = ""  # what it depends on and has not got yet: it is not auctioned
    since: float = 0.0  # of a task: when it was desired
    domain: str = ""
    priority: int = DEFAULT_PRIORITY
    preempt: bool = False  # LRPs of lower priority are to make room for it

    @property
    def key(self) -> Key:
        of_task = self.work.kind == TASK
        return task_key(self.work.guid) if of_task else process_key(self.work.guid)

    @property
    def title(self) -> str:
        """As people call it: a task by its guid, an instance by process and index."""
        return self.work.guid if self.work.kind == TASK else f"{self.work.guid}/{self.work.index}"


def host_folders_of(needs: PlacementNeeds) -> frozenset[HostFolderNeed]:
    return frozenset(
        HostFolderNeed(use.folder, use.written, use.domain) for use in needs.host_folders
    )
