"""The autoscaler's decisions over time, from snapshots and metrics."""

import pytest

from diegod.internal.v1.ring_pb2 import ReadLoadReply, ReadLoadRequest
from diegod.models.cluster.mass_loss import MassLossLimits
from diegod.scheduler.core.autoscaling.autoscaler import Autoscaler, load_request
from diegod.scheduler.core.snapshot import ClusterSnapshot
from diegod.scheduler.core.steps import run_to_completion
from diegod.v1.brain_pb2 import AutoscaleStatus as Status
from diegod.v1.definition_pb2 import AutoscalePolicy, DomainQuota
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, DesiredLrp, Rollout


class Web:
    """An LRP with targets of 50% CPU and 10 requests/s, and windows of 30 s and 60 s."""

    def __init__(self, instances, quota=None, **policy):
        self.snapshot, self.now, self.cpu_ns = ClusterSnapshot(), 0.0, {}
        self.autoscaler = Autoscaler(quota or DomainQuota(), MassLossLimits())
        policy = {"min": 1, "max": 100, "cpu_percent": 50, "requests_per_second": 10, **policy}
        self.policy = AutoscalePolicy(
            scale_up_window_ms=30_000, scale_down_window_ms=60_000, **policy
        )
        self.snapshot.apply_changes([Change(cell=Cell(cell_id="c1", state=Cell.PRESENT))])
        self.desire(instances)
        for index in range(instances):
            self.instance(index)

    def desire(self, instances, **fields):
        self.row = DesiredLrp(process_guid="web", instances=instances, **fields)
        self.row.autoscale.CopyFrom(self.policy)
        self.row.needs.resources.memory_mb = 100
        self.snapshot.apply_changes([Change(desired_lrp=self.row)])

    def instance(self, index, guid="", **fields):
        fields = {"state": ActualLrp.RUNNING, "routable": True, "cell_id": "c1", **fields}
        guid = guid or f"i{index}"
        row = ActualLrp(process_guid="web", index=index, instance_guid=guid, **fields)
        self.snapshot.apply_changes([Change(actual_lrp=row)])

    def run(self, seconds, cpu=0, rps=0, silent=(), missing=""):
        """Simulate the given time, and return the first instance count that is decided, or None."""
        for _ in range(seconds // 5):
            self.now += 5
            load = ReadLoadReply(requests_per_second={"web": rps}, missing_requests=missing)
            for guid in run_to_completion(load_request(self.snapshot)).cells["c1"].instance_guids:
                self.cpu_ns[guid] = self.cpu_ns.get(guid, 0) + int(5e7 * cpu)
                if guid not in silent:
                    counter = load.cpu_counters[guid]
                    counter.cpu_ns, counter.at_ns = self.cpu_ns[guid], int(self.now * 1e9)
            if found := run_to_completion(
                self.autoscaler.decide(self.snapshot, load, self.now, self.now)
            ):
                return found[0].action.instances
        return None

    @property
    def state(self):
        return self.autoscaler.status_of(self.row).state


@pytest.mark.parametrize(
    ("current", "load", "decided"),
    [
        (4, {"cpu": 75}, 6),
        (4, {"rps": 61}, 7),
        (4, {"cpu": 75, "rps": 70}, 7),
        (4, {"cpu": 75, "rps": 1}, 6),
        (10, {"cpu": 10, "rps": 35}, 4),
        (10, {}, 1),
        (1, {"rps": 900}, 5),
        (10, {"rps": 900}, 20),
        (20, {"cpu": 54}, None),
        (20, {"cpu": 46}, None),
    ],
)
def test_instance_count_follows_the_higher_of_cpu_load_and_request_load(current, load, decided):
    assert Web(current).run(300, **load) == decided


def test_instance_count_stays_between_min_and_max():
    assert Web(4, max=5).run(300, cpu=100) == 5
    assert Web(4, min=3).run(300) == 3
    for web, cpu, state in ((Web(4, max=4), 100, Status.AT_MAX), (Web(1), 0, Status.AT_MIN)):
        assert (web.run(300, cpu=cpu), web.state) == (None, state)


def test_scaling_waits_a_full_window_after_a_brain_start_or_a_manual_change():
    web = Web(4, cpu_percent=0)
    assert (web.run(60), web.state) == (None, Status.STABILIZING)
    web.desire(3)
    assert web.run(60) is None
    assert web.run(5) == 1


def test_short_load_spike_adds_no_instances_but_delays_scaling_down():
    web = Web(4, cpu_percent=0)
    assert web.run(100, rps=40) is web.run(10, rps=400) is web.run(60) is None
    assert web.run(5) == 1


def test_a_suspended_brain_discards_its_history():
    web = Web(4, cpu_percent=0)
    web.run(30)
    web.now += 600
    assert web.run(60) is None


@pytest.mark.parametrize("gap", [{"silent": ["i3"]}, {"missing": "router r1 is not reporting"}])
def test_missing_metrics_prevent_scaling_down_but_not_up(gap):
    web = Web(4)
    assert (web.run(300, **gap), web.state) == (None, Status.MISSING_METRICS)
    assert web.run(300, cpu=100, **gap) == (6 if "silent" in gap else 8)


def test_routed_lrp_needs_a_router_that_counts_requests():
    web = Web(4)
    web.desire(4, routes={"http": [{"hostname": "web.example"}]})
    assert (web.run(300), web.state) == (None, Status.MISSING_METRICS)


def test_starting_instances_count_as_idle_and_prevent_scaling_down():
    web = Web(4)
    for index in (2, 3):
        web.instance(index, state=ActualLrp.CLAIMED, routable=False)
    assert web.run(300, cpu=100) is web.run(300) is None


def test_extra_instance_of_a_rollout_does_not_count_as_load():
    web = Web(2)
    web.instance(1, "old", presence=ActualLrp.EVACUATING)
    assert web.run(300, cpu=50) is None


def test_scaling_down_retains_enough_ready_instances():
    web = Web(5)
    web.instance(0, state=ActualLrp.CRASHED, routable=False)
    assert web.run(300, rps=18) == 3


def test_scaling_down_leaves_spare_capacity():
    assert Web(4).run(300, rps=29) is None
    assert Web(4).run(300, rps=27) == 3


@pytest.mark.parametrize("load", [{"cpu": 70}, {"rps": 26}])
def test_overloaded_instances_prevent_scaling_down_while_others_have_crashed(load):
    web = Web(6)
    for index in range(2, 6):
        web.instance(index, state=ActualLrp.CRASHED, routable=False)
    assert (web.run(300, **load), web.state) == (None, Status.BLOCKED)


def test_lrp_without_capacity_stops_growing_but_can_shrink():
    web = Web(3)
    web.instance(2, state=ActualLrp.UNCLAIMED, routable=False, placement_error="no memory")
    assert (web.run(300, rps=100), web.state) == (None, Status.BLOCKED)
    assert web.run(300, rps=15) == 2


@pytest.mark.parametrize("quota", [DomainQuota(instances=5), DomainQuota(memory_mb=550)])
def test_domain_quota_limits_scaling_up(quota):
    assert Web(4, quota).run(300, cpu=100) == 5
    full = Web(5, quota)
    assert (full.run(300, cpu=100), full.state) == (None, Status.BLOCKED)


@pytest.mark.parametrize(
    ("fields", "up"),
    [
        ({"rollout": {"state": Rollout.ROLLING}}, 8),
        ({"rollout": {"state": Rollout.PAUSED}}, None),
        ({"rollout": {"state": Rollout.CANARIES}, "update": {"canaries": 1}}, None),
        ({"stopped": True}, None),
    ],
)
def test_unfinished_rollout_or_stop_blocks_scaling(fields, up):
    web = Web(4)
    web.desire(4, version=2, definition_revision=9, **fields)
    assert (web.run(300), web.state) == (None, Status.BLOCKED)
    assert web.run(300, cpu=100) == up


def test_a_mass_loss_prevents_scaling_down():
    web = Web(4)
    lost = [Cell(cell_id=f"lost-{n}", state=Cell.MISSING, since={"seconds": 1}) for n in range(9)]
    web.snapshot.apply_changes(Change(cell=each) for each in lost)
    assert (web.run(80), web.state) == (None, Status.BLOCKED)


def test_an_lrp_without_a_policy_needs_no_metrics():
    web = Web(4)
    web.snapshot.apply_changes([Change(desired_lrp=DesiredLrp(process_guid="web", instances=4))])
    assert run_to_completion(load_request(web.snapshot)) == ReadLoadRequest()
