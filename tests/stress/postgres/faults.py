"""Lists the faults, and runs one."""

import time
from functools import partial

from tests.stress.failover.cluster import MACHINES
from tests.stress.postgres.half_dead_faults import HalfDeadFaults
from tests.stress.postgres.member_faults import MemberFaults

#: The class and the function of each fault.
FAULTS = {
    name: (kind, each)
    for kind in (MemberFaults, HalfDeadFaults)
    for name, each in vars(kind).items()
    if callable(each) and not name.startswith("_")
}
FAULTS |= {
    f"standby_{name}": (FAULTS[name][0], partial(FAULTS[name][1], role="standby"))
    for name in ("power_cut", "partition", "full_disk", "drain", "hanging_disk", "stall")
}


def run_fault(database, random, name):
    """Return the longest pause of writes, and the violations."""
    kind, inject = FAULTS[name]
    faults, started_at = kind(database, random), time.time()
    with faults.repairs:
        inject(faults)
    database.wait_for_writes(MACHINES)
    database.roles()
    pause_s = database.pause_since(started_at)
    if faults.limit_s and pause_s > faults.limit_s:
        faults.violations.append(f"writes paused for {pause_s:.1f} s")
    return pause_s, faults.violations + database.violations()
