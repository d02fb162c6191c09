"""The measurements that placement plugins get."""

from math import inf

from diegod.scheduler.core.indexes.occupancy import CellLoad
from diegod.scheduler.core.measurements import Meter
from diegod.v1.container_pb2 import CellUsage
from tests.unit.scheduler.core.auction_inputs import a_cell, a_table, task

MIB = 1 << 20
RUNNING = CellLoad(memory_mb=300, containers=3, starting=1)


def reading(at_s, busy_s):
    host = {"cpu_ns": busy_s * 10**9, "memory_bytes": 500 * MIB, "memory_bytes_max": 2000 * MIB}
    return {"a": CellUsage(at_ns=at_s * 10**9, cpus=4, host=host)}


def measured_once():
    meter = Meter()
    meter.add(reading(50, 7), {"a": RUNNING}, 100.0)
    assert not meter.measurements
    meter.add(reading(55, 17), {"a": RUNNING}, 105.0)
    return meter


def test_a_plugin_gets_the_load_its_age_and_what_was_placed_since():
    table = a_table([a_cell("a"), a_cell("b")], {"a": RUNNING, "b": RUNNING})
    table.measure(measured_once().measurements, 108.0)
    work = task("t", 50).work
    table.book(0, work)
    cells = table.columns(work)
    assert {name: [*column] for name, column in vars(cells.measured).items()} == {
        "age_s": [3, inf],
        "cpus": [4, 1],
        "cpu_percent": [200, 0],
        "memory_mb": [500, 0],
        "memory_mb_total": [2000, 1024],
        "containers": [2, 0],
        "reserved_mb": [200, 0],
    }
    assert ([*cells.containers_unmeasured], [*cells.memory_mb_unmeasured]) == ([2, 3], [150, 300])


def test_a_silent_or_rebooted_cell_keeps_its_old_measurement_until_it_is_missing():
    meter = measured_once()
    for hosts in ({}, reading(3, 1)):
        meter.add(hosts, {"a": RUNNING}, 200.0)
        assert meter.measurements["a"].at == 105
    meter.add(reading(8, 2), {"a": RUNNING}, 205.0)
    assert meter.measurements["a"][:3] == (205, 4, 20)
    meter.add({}, {}, 210.0)
    assert not meter.measurements
