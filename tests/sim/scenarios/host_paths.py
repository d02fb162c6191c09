"""Services share a host path, while machines fail and an admin changes grants and drains cells.

The invariants: nothing is placed on a cell without its grant, the services never leave the cell
that first got the path, a global LRP runs on each granted cell, and the admin can move the path.
"""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import Mount
from diegod.internal.v1.command_pb2 import Command
from diegod.models.errors import DomainError
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import ActualLrp, Change
from diegod.v1.setting_pb2 import SetSettingRequest, UnsetSettingRequest
from tests.sim.rows import Row

if TYPE_CHECKING:
    from tests.sim.ring import Ring

_DOMAIN, _TREE = "media", "/srv/media"
_PATHS = {"library": _TREE, "indexer": f"{_TREE}/films"}


class SimHostPaths:
    """A simulated host has every path."""

    async def provide(self, work: ContainerWork) -> Mapping[str, Mount | None]:
        mounts = work.definition.volume_mounts
        return {each.path: Mount(each.path, Path(each.host_folder)) for each in mounts}

    def release(self, handle: str) -> None:
        """Do nothing, because simulated paths are never opened."""


class _Story:
    def __init__(self, ring: "Ring") -> None:
        self._ring = ring
        self._granted: set[str] = set()
        self._home = ""  # where the services must be placed
        self._other_checks = ring.history.judge
        ring.history.judge = self._judge

    def _judge(self, command: Command, before: Row | None, change: Change) -> None:
        # Those checks expect a global LRP on every cell, and not only on the granted ones.
        if self._other_checks is not None and change.actual_lrp.process_guid != "scanner":
            self._other_checks(command, before, change)
        setting, row = change.setting, change.actual_lrp
        if setting.key == "grants":
            is_removed = change.verb == Change.REMOVED
            (self._granted.discard if is_removed else self._granted.add)(setting.cell_id)
        elif command.HasField("set_setting") and change.verb != Change.REMOVED:
            self._home = setting.cell_id
        elif command.HasField("place_instance") and change.HasField("actual_lrp"):
            if row.placed_cell_id not in self._granted:
                self._ring.complain(f"{row.process_guid} has no grant on {row.placed_cell_id}")
            if row.process_guid in _PATHS:
                self._home = self._home or row.placed_cell_id
                if row.placed_cell_id != self._home:
                    self._ring.complain(f"{row.process_guid} left its data on {self._home}")

    async def run(self) -> None:
        ring = self._ring
        ring.start()
        await ring.until(lambda: len(ring.history.rows.cells) == len(ring.cells), 20)
        granted = [cell.name for cell in ring.chance("grants").sample(ring.cells, 2)]
        for guid, path in _PATHS.items():
            await self._desire(guid, path)
        await self._desire("scanner", _TREE, LrpDefinition.GLOBAL)
        await self._set("grants", granted, f"path={_TREE}")
        await self._expect("scanner", *granted)
        await self._expect_services()

        home = next(cell for cell in ring.cells if cell.name == self._home)
        (other,) = {*granted} - {home.name}
        ring.chance("grants").choice(ring.brains).kill()
        home.lose_machine()
        await asyncio.sleep(25.0)
        for role in ring.roles:
            role.start()
        await asyncio.sleep(10.0)  # until the cell has reported that its containers are gone
        await self._expect_services()

        drain = ControlCellRequest(cell_id=home.name, verb=ControlCellRequest.DRAIN)
        drain.deadline_ms = 8000
        await self._call("Cell", "Control", drain)
        await asyncio.sleep(4.0)
        if not all(self._cells_of(guid) for guid in _PATHS):
            ring.complain("a service was stopped before the drain's deadline")
        await self._expect("library")
        await self._set("path-locations", [other], _TREE)
        await self._expect_services()
        await self._call("Setting", "Unset", UnsetSettingRequest(key="grants", domain=_DOMAIN))
        await self._expect("scanner")
        await self._expect("library", other)

    async def _expect_services(self) -> None:
        await self._ring.until(lambda: bool(self._home), 30)
        for guid in _PATHS:
            await self._expect(guid, self._home)

    async def _expect(self, guid: str, *cell_ids: str) -> None:
        if not await self._ring.until(lambda: self._cells_of(guid) == {*cell_ids}, 60):
            self._ring.complain(f"{guid} runs on {self._cells_of(guid)}, not on {cell_ids}")

    def _cells_of(self, guid: str) -> set[str]:
        rows = self._ring.history.rows.instances_of(guid)
        return {
            row.cell_id
            for row in rows
            if row.state == ActualLrp.RUNNING and row.presence == ActualLrp.ORDINARY
        }

    async def _desire(self, guid: str, path: str, mode: Any = 0) -> None:
        lrp = LrpDefinition(process_guid=guid, domain=_DOMAIN, rootfs="preloaded:busybox")
        lrp.action.run.path, lrp.instances, lrp.memory_mb, lrp.mode = "/bin/server", 1, 32, mode
        lrp.volume_mounts.add(path="/data", host_folder=path, read_only=guid != "library")
        await self._call("Lrp", "Desire", DesireLrpRequest(definition=lrp))

    async def _set(self, key: str, cell_ids: list[str], value: str) -> None:
        request = SetSettingRequest(key=key, domain=_DOMAIN, cell_ids=cell_ids, values=[value])
        await self._call("Setting", "Set", request)

    async def _call(self, service: str, verb: str, request: Any) -> None:
        ring = self._ring
        reply, _ = await ring.clients["alice"].spawn(ring.workload.call(service, verb, request))
        if isinstance(reply, DomainError):
            ring.complain(f"{service} {verb} failed: {reply}")


async def services_stay_with_their_data(ring: "Ring") -> float:
    await _Story(ring).run()
    return 0.0
