"""Metrics and `status` do not make the brain read every instance or cell repeatedly."""

from diegod.node.metrics.cluster_metrics import ClusterFigures
from diegod.scheduler.core.rebalancing.spreading import crowding
from tests.unit.scheduler.core.worlds import RULES, a_world


class ScanCounter(dict):
    scans = 0

    def values(self):
        self.scans += 1
        return super().values()

    def items(self):
        self.scans += 1
        return super().items()


async def test_metrics_do_not_scan_healthy_instances() -> None:
    snapshot = a_world(2, 4).snapshot()
    snapshot.instances = ScanCounter(snapshot.instances)
    metrics = await ClusterFigures(lambda: (snapshot, snapshot.at)).measure()
    assert [(each.labels, each.value) for each in metrics if each.value] == [
        ({"state": "RUNNING"}, 4)
    ]
    assert snapshot.instances.scans == len(snapshot.instance_index.not_serving) == 0


def test_repeated_crowding_checks_scan_the_cells_only_once() -> None:
    snapshot = a_world(6, 4).snapshot()
    snapshot.cells = ScanCounter(snapshot.cells)
    for _ in range(3):
        assert crowding(snapshot, RULES, "web") is None
    assert snapshot.cells.scans == 1
