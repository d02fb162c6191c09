"""Finds an LRP's previous instances, and follows its logs across restarts and updates."""

import asyncio
from typing import TYPE_CHECKING

from diegod.cli.terminal.output import copy_labelled, copy_output
from diegod.cli.terminal.session import Session
from diegod.deploy.texts import instance_ref
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Transition

if TYPE_CHECKING:
    from diegod.client import Client

#: In these an instance had a program, and so may have output.
_RAN = ("CLAIMED", "RUNNING", "CRASHED")

#: An instance that was just claimed has no output yet; one of long ago may have none any more.
_TRIES = 20
_AGAIN_S = 0.5


async def previous_instances(
    client: "Client", guid: str, present: list[ActualLrp], index: int | None
) -> list[ActualLrp]:
    """Of each index, or of this one, the instance whose place another one has taken."""
    known = {row.index: row for row in present if row.presence == ActualLrp.ORDINARY}
    found = []
    for each in [index] if index is not None else sorted(known):
        row = previous_of(await client.stories.of_instance(guid, each), known.get(each))
        if row is not None:
            row.process_guid, row.index = guid, each
            found.append(row)
    return found


def previous_of(story: list[Transition], now: ActualLrp | None) -> ActualLrp | None:
    """The instance before this one that ran at its index; None: none is known."""
    present = now.instance_guid if now is not None and now.state != ActualLrp.CRASHED else ""
    for line in reversed(story):
        ran = line.state.partition(" ")[0] in _RAN
        if ran and line.cell_id and line.instance_guid not in ("", present):
            return ActualLrp(instance_guid=line.instance_guid, last_cell_id=line.cell_id)
    return None


class LrpOutput:
    """Follows each instance from when it is seen, over restarts and updates."""

    def __init__(self, session: Session, client: "Client", index: int | None, tail: int) -> None:
        self._session = session
        self._client = client
        self._index = index
        self._tail = tail  # of what runs already
        self._followed: set[str] = set()  # by instance_guid

    async def follow(self, desired: DesiredLrp) -> None:
        """Until the LRP is removed and its last instance has ended."""
        is_labelled = self._index is None and desired.instances != 1
        async with asyncio.TaskGroup() as copies:
            async for reply in self._client.lrps.watch(desired.process_guid):
                for change in [*reply.rows, *reply.changes]:
                    if change.HasField("desired_lrp"):
                        if change.verb == Change.REMOVED:
                            return
                    elif self._is_new(change):
                        copies.create_task(self._copy(change.actual_lrp, is_labelled, self._tail))
                if reply.rows_end:
                    self._tail = 0

    def _is_new(self, change: Change) -> bool:
        row = change.actual_lrp
        if change.verb == Change.REMOVED or row.instance_guid in self._followed:
            return False
        if self._index not in (None, row.index) or not (row.cell_id or row.last_cell_id):
            return False
        self._followed.add(row.instance_guid)
        return True

    async def _copy(self, row: ActualLrp, is_labelled: bool, tail: int) -> None:
        logs = self._client.logs(row, follow=True, tail_lines=tail)
        for _ in range(_TRIES):
            try:
                await (copy_labelled(logs, instance_ref(row)) if is_labelled else copy_output(logs))
                return
            except DomainError as error:
                if error.reason is Reason.PERMISSION_DENIED:
                    raise
                if error.reason is not Reason.RESOURCE_NOT_FOUND:
                    self._session.say(f"{instance_ref(row)}: {error.message}")
                    return
            await asyncio.sleep(_AGAIN_S)
