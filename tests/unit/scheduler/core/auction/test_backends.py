"""The auction places a workload only where its backend can run it."""

import pytest

from diegod.models.definitions.features import CELL_FEATURES
from diegod.models.definitions.host_access import HostAccess
from diegod.scheduler.core.auction.run import run_auction
from tests.unit.scheduler.core.auction_inputs import RULES, a_cell, a_table, task

BUSYBOX = ["preloaded:busybox"]
LACKS = {"unsupported_options": ["user_namespace"], "memory_overhead_mb": 32}


def with_backends(cell_id, *names):
    details = {"gvisor": LACKS, "exec": {"runs_on_host": True}}
    backends = [{"name": x, "rootfs_providers": BUSYBOX, **details.get(x, {})} for x in names]
    backends[0]["default_rootfs_providers"] = BUSYBOX
    return a_cell(cell_id, backend=", ".join(names), backends=backends, features=CELL_FEATURES)


CELLS = [
    with_backends("both", "runc", "gvisor", "exec"),
    a_cell("earlier", backend="gvisor"),
    with_backends("gvisor", "gvisor"),
    with_backends("runc", "runc"),
]


def auction(*works):
    return run_auction(works, a_table(CELLS), RULES)


@pytest.mark.parametrize(
    ("fields", "cells"),
    [
        ({}, "both earlier gvisor runc"),
        ({"backend": "gvisor"}, "both gvisor"),
        ({"backend": "runc"}, "both runc"),
        ({"backend": "kata"}, ""),
        ({"backend_options": ("user_namespace",)}, "both earlier runc"),
        ({"memory_mb": 8}, "both earlier runc"),
        ({"backend": "gvisor", "memory_mb": 8, "may_exceed_memory": True}, "both gvisor"),
        ({"backend": "exec"}, "both"),
        ({"backend": "exec", "host_access": HostAccess("shop")}, ""),
    ],
)
def test_eligible_cells(fields, cells):
    plan = auction(*(task(f"t{n}", **{"memory_mb": 40} | fields) for n in range(16)))
    assert {each.cell_id for each in plan.placements} == {*cells.split()}


def test_workloads_that_differ_only_in_their_backend_share_no_ranking():
    plan = auction(*(task(f"t{n}", 40, backend=("runc", "gvisor")[n // 6]) for n in range(12)))
    assert len(plan.placements) == 12
    assert all(each.cell_id in ("both", each.work_item.work.backend) for each in plan.placements)


def test_the_error_prefers_a_cell_that_has_the_backend():
    cells = [with_backends("a", "runc"), with_backends("b", "gvisor")]
    [rejected] = run_auction([task("t", 8, backend="gvisor")], a_table(cells), RULES).rejections
    assert rejected.text == (
        "0/2 cells available: 2 without a suitable backend (b has the backend gvisor, which needs "
        "a memory limit above 32 MB)"
    )
