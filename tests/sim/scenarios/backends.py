"""A service chooses a backend that two cells have, while those cells and the brain fail.

The invariant: no instance is placed on another cell, even while no cell has the backend.
"""

import asyncio

from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import ActualLrp

_INSTANCES = 3


async def a_chosen_backend_is_never_replaced(ring) -> float:
    chosen = ring.chance("backends").sample(ring.cells, 2)
    for cell in ring.cells:
        cell.backend_name = "safe" if cell in chosen else "plain"
    names, other_checks = {cell.name for cell in chosen}, ring.history.judge

    def judge(command, before, change):
        if other_checks is not None:
            other_checks(command, before, change)
        if change.actual_lrp.placed_cell_id not in ("", *names):
            ring.complain(f"an instance was placed on {change.actual_lrp.placed_cell_id}")

    async def expect_all_on(cell_ids):
        def are_running():
            rows = ring.history.rows.instances_of("web")
            running = [x for x in rows if x.state == ActualLrp.RUNNING and x.cell_id in cell_ids]
            return len(rows) == len(running) == _INSTANCES

        if not await ring.until(are_running, 90):
            ring.complain(f"the instances do not run on {sorted(cell_ids)}")

    ring.history.judge = judge
    ring.start()
    await ring.until(lambda: len(ring.history.rows.cells) == len(ring.cells), 20)
    lrp = LrpDefinition(process_guid="web", rootfs="preloaded:busybox", instances=_INSTANCES)
    lrp.action.run.path, lrp.memory_mb, lrp.container.backend = "/bin/server", 32, "safe"
    desire = ring.workload.call("Lrp", "Desire", DesireLrpRequest(definition=lrp))
    await ring.clients["alice"].spawn(desire)
    await expect_all_on(names)

    ring.chance("backends").choice(ring.brains).kill()
    chosen[0].lose_machine()
    await expect_all_on({chosen[1].name})
    chosen[1].lose_machine()
    await asyncio.sleep(60.0)
    for role in ring.roles:
        role.start()
    await asyncio.sleep(10.0)  # until the cells have reported that their containers are gone
    await expect_all_on(names)
    return 0.0
