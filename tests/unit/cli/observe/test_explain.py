"""The findings and output of `diegod explain`."""

import json
import re
from typing import Any

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.scheduler.api.explaining import build_explain_reply
from diegod.scheduler.core.explain.explanation import snapshot_of
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.v1.brain_pb2 import ExplainReply, ExplainRequest
from diegod.v1.cell_pb2 import GetCellReply, ListCellsReply
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.definition_pb2 import Dependency
from diegod.v1.event_pb2 import StoryReply, WatchReply
from diegod.v1.lrp_pb2 import GetLrpReply, ListInstancesReply
from diegod.v1.record_pb2 import (
    ActualLrp,
    BrainSettings,
    Cell,
    Change,
    DesiredLrp,
    Drain,
    Lock,
    Rollout,
    Task,
    Transition,
)
from diegod.v1.task_pb2 import GetScheduleReply, GetTaskReply, ListTasksReply
from tests.unit.cli import records
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.scheduler.core.auction_inputs import RULES

NONE = DomainError(Reason.RESOURCE_NOT_FOUND, "there is none")
CHOICE = "web/0: cell-1 is spread's choice of 2 possible cells"


def waiting(**more: Any) -> Task:
    """Return a pending task that is not placed on any cell."""
    task = records.a_task("big", state=Task.PENDING)
    for name in ("cell_id", "placed_cell_id", "attempt", "exit_status_known", "completed_at"):
        task.ClearField(name)
    for name in ("started_at", "depends_on", "callback"):
        task.ClearField(name)
    task.needs.cell_id = ""
    task.needs.placement_tags[:] = []
    task.needs.rootfs_provider = "preloaded:busybox"
    task.needs.resources.memory_mb = 64_000
    task.needs.strategy, task.start_deadline_ms = "", 600_000
    task.placement_error = "0/3 cells available: 2 short of memory"
    task.MergeFrom(Task(**more))
    return task


class Plant:
    """The fake cluster's state, which a test can modify before it runs a command."""

    def __init__(self, cluster: FakeCluster) -> None:
        self.tasks = {"big": waiting()}
        self.lrps = {"web": records.the_lrp()}
        self.cells = [
            records.a_cell("cell-1"),
            records.a_cell("cell-2"),
            records.a_cell("cell-3", state=Cell.MISSING),
        ]
        for each in self.cells:
            each.cell.optional_placement_tags[:] = []
        self.schedule = records.a_schedule()
        self.status = GetStatusReply(brain_id="brain-1")
        self.story: list[Transition] = []
        self.no_answer: DomainError | None = None
        lock = Lock(name="brain", owner="brain/brain-1", brain=BrainSettings(full_pass_s=20))
        cluster.watched = [WatchReply(rows=[Change(verb=Change.CHANGED, lock=lock)], rows_end=True)]
        cluster.calls = {
            "TaskService/Get": lambda r: (
                GetTaskReply(task=self.tasks[r.task_guid]) if r.task_guid in self.tasks else NONE
            ),
            "LrpService/Get": lambda r: self.lrps.get(r.process_guid, NONE),
            "CellService/Get": lambda r: next(
                (GetCellReply(cell=c) for c in self.cells if c.cell.cell_id == r.cell_id), NONE
            ),
            "ClusterService/GetStatus": lambda r: self.status,
            "BrainService/Explain": self.brain,
            "EventService/Story": lambda r: StoryReply(transitions=self.story),
            "DomainService/List": lambda r: records.domains(),
            "TaskScheduleService/Get": lambda r: (
                GetScheduleReply(schedule=self.schedule) if r.name == self.schedule.name else NONE
            ),
        }
        cluster.streams = {
            "CellService/List": lambda r: [ListCellsReply(cells=self.cells)],
            "TaskService/List": lambda r: [ListTasksReply(tasks=self.tasks.values())],
            "LrpService/ListInstances": lambda r: [
                ListInstancesReply(actual_lrps=self.lrps["web"].instances)
            ],
        }

    def brain(self, request: ExplainRequest) -> ExplainReply | DomainError:
        """Return the reply that the real brain would give for these rows."""
        if self.no_answer is not None:
            return self.no_answer
        rows = [*self.tasks.values(), *(each.cell for each in self.cells)]
        for reply in self.lrps.values():
            rows += [reply.desired_lrp, *reply.instances]
        now = records.NOW
        return build_explain_reply(snapshot_of(rows, now), request, RULES, now, ConvergenceLimits())


@pytest.fixture
def plant(cluster: FakeCluster) -> Plant:
    return Plant(cluster)


def placed(cause: str, guid: str) -> Transition:
    return Transition(
        revision=17, state="UNCLAIMED", cell_id="cell-1", by="brain/brain-1", cause=cause,
        instance_guid=guid,
    )  # fmt: skip


def test_an_unplaced_task_is_explained(plant: Plant, run: Run) -> None:
    result = run("explain", "big")
    assert (result.status, result.err) == (0, "")
    result.same_as("explain-nowhere.table")


def test_wide_output_lists_every_cell_with_every_reason(plant: Plant, run: Run) -> None:
    run("explain", "big", "-o", "wide").same_as("explain-nowhere.wide")


def test_the_counts_in_json_add_up_to_the_number_of_cells(plant: Plant, run: Run) -> None:
    result = run("explain", "big", "-o", "json")
    result.same_as("explain-nowhere.json")
    placement = json.loads(result.text)["placement"]
    excluded = sum(each["first"] for each in placement["filters"])
    assert excluded + placement["possible"] == len(placement["cells"]) == 3


def test_a_task_that_fits_shows_where_it_would_be_placed(plant: Plant, run: Run) -> None:
    plant.tasks["big"].needs.resources.memory_mb = 64
    text = run("explain", "big").text
    assert "would be placed on   cell-2 (chosen by strategy spread from 2 eligible cells)" in text


def test_the_filter_table_is_omitted_if_no_cell_is_excluded(plant: Plant, run: Run) -> None:
    plant.tasks["big"].needs.resources.memory_mb = 64
    del plant.cells[2]
    lines = run("explain", "big").text.splitlines()
    assert lines[0] == "big is not placed: 2 of 2 cells can run it"
    assert lines[1].startswith("would be placed")


def test_an_unknown_strategy_is_reported(plant: Plant, run: Run) -> None:
    plant.tasks["big"].needs.resources.memory_mb = 64
    plant.tasks["big"].needs.strategy = "nosuch"
    assert re.search(r'rejected +unknown placement strategy "nosuch"', run("explain", "big").text)


def test_an_instance_shows_why_the_brain_chose_its_cell(plant: Plant, run: Run) -> None:
    plant.story = [placed("web/0: old", "i9"), placed(CHOICE, "i0"), placed("started", "i0")]
    result = run("explain", "web/0")
    assert result.text.splitlines()[0] == "web/0 is on cell-1"
    fields = dict(line.split("   ", 1) for line in result.text.splitlines()[1:])
    assert fields["placed because"].strip() == f"{CHOICE} (revision 17, brain/brain-1)"
    assert fields["status"].strip() == "running on cell-1"


def test_a_crashed_instance_shows_that_it_will_be_restarted(plant: Plant, run: Run) -> None:
    result = run("explain", "web/1")
    assert "will be restarted after 4 crashes (exit 1)" in result.text


def test_an_lrp_is_explained_with_each_of_its_instances(plant: Plant, run: Run) -> None:
    run("explain", "web").same_as("explain-lrp.table")


def test_a_stopped_lrp_is_shown_as_stopped(plant: Plant, run: Run) -> None:
    plant.lrps["web"].desired_lrp.stopped = True
    assert run("explain", "web").text.splitlines()[0] == "web: STOPPED"


def test_a_schedule_shows_its_next_run(plant: Plant, run: Run) -> None:
    plant.tasks = {
        "nightly-1": records.a_task("nightly-1", state=Task.RUNNING, schedule_name="nightly"),
        "other": records.a_task("other", state=Task.RUNNING),
    }
    assert "the last run failed; waiting for retry 2 of 3" in run("explain", "nightly").text
    plant.schedule.ClearField("next_retry_at")
    run("explain", "nightly").same_as("explain-schedule.table")
    assert run("explain", "schedule:nightly", "-o", "name").text == "nightly\nnightly-1\n"


def test_a_schedule_without_cron_is_shown_as_on_demand(plant: Plant, run: Run) -> None:
    plant.schedule.cron = ""
    text = run("explain", "nightly").text
    assert "runs only on demand: diegod task dispatch nightly" in text


@pytest.mark.parametrize(
    "refusal",
    [
        DomainError(Reason.UNKNOWN_OUTCOME, "the connection was lost"),
        DomainError(Reason.INVALID_STATE_TRANSITION, "brain/brain-1 can't be asked: no answer"),
    ],
)
def test_explain_uses_the_stored_rows_if_the_brain_query_fails(
    refusal: DomainError, plant: Plant, run: Run
) -> None:
    plant.no_answer = refusal
    result = run("explain", "big")
    assert result.status == 0
    assert result.text.splitlines()[0] == "big is PENDING"
    assert "0/3 cells available: 2 short of memory" in result.text
    assert result.err == f"could not query the brain for its next actions: {refusal.message}\n"
    assert "placement" not in json.loads(run("explain", "big", "-o", "json").text)


def test_colocated_instances_are_reported_with_a_command_to_move_one(
    plant: Plant, run: Run
) -> None:
    web = plant.lrps["web"]
    web.desired_lrp.instances = 2
    web.desired_lrp.rollout.Clear()
    del web.instances[:]
    revision = web.desired_lrp.definition_revision
    web.desired_lrp.needs.Clear()
    web.instances.extend(
        records.an_instance(n, instance_guid=f"i{n}", definition_revision=revision) for n in (0, 1)
    )
    told = (
        "2 instances of web are on cell-1, and cell-2 has free capacity. To move one: diegod lrp "
        "retire web/1"
    )
    assert told in run("explain", "web").text


def test_the_lack_of_an_active_brain_is_reported(plant: Plant, run: Run) -> None:
    plant.status = GetStatusReply()
    result = run("explain", "big")
    assert "no brain is active" in result.text
    assert result.err == (
        "no brain is active, so nothing is placed, moved or repaired. See diegod status\n"
    )


def test_dependencies_are_shown_with_their_current_state(plant: Plant, run: Run) -> None:
    plant.tasks["big"].depends_on.extend(
        [Dependency(lrp="web"), Dependency(task="before"), Dependency(lrp="none")]
    )
    plant.tasks["before"] = records.a_task("before", failed=True)
    lines = [line for line in run("explain", "big").text.splitlines() if "depends on" in line]
    assert [line.split("   ", 1)[1].strip() for line in lines] == [
        "lrp web: 2 of 3 running and routable",
        "task before: COMPLETED (failed)",
        "lrp none: not found",
    ]


def test_a_paused_rollout_suggests_the_next_command(plant: Plant, run: Run) -> None:
    paused = Rollout(state=Rollout.PAUSED, reason="no progress for 10 min")
    plant.lrps["web"].desired_lrp.rollout.CopyFrom(paused)
    text = run("explain", "web").text
    assert text.splitlines()[0] == "web: 2 of 3 running and routable, rollout PAUSED"
    assert "To find the cause: diegod logs web" in text
    assert "resume" not in text  # the instance would crash again
    del plant.lrps["web"].instances[1]
    assert "diegod lrp resume web" in run("explain", "web").text


def test_an_instance_and_its_replacement_count_once(plant: Plant, run: Run) -> None:
    web = plant.lrps["web"]
    leaving = records.an_instance(0, instance_guid="old", presence=ActualLrp.EVACUATING)
    web.instances.append(leaving)
    assert run("explain", "web").text.startswith("web: 2 of 3 running and routable")


def test_a_draining_cell_lists_its_remaining_workloads(plant: Plant, run: Run) -> None:
    cell = plant.cells[0].cell
    cell.drain.CopyFrom(Drain(began_at=records.ago(10), deadline_at=records.ago(-50)))
    task = records.a_task("long", state=Task.RUNNING)
    task.ClearField("completed_at")
    task.execution_timeout_ms = 0
    plant.tasks = {"long": task}
    text = run("explain", "cell-1").text
    assert "draining: 4 remaining" in text
    assert "web/0" in text
    [line] = [line for line in text.splitlines() if line.startswith("long")]
    assert "cell-1 is draining" in line
    assert "in 50s" in line


def test_an_instance_without_an_lrp_is_explained(plant: Plant, run: Run) -> None:
    plant.lrps = {
        "web": GetLrpReply(
            desired_lrp=DesiredLrp(process_guid="web"),
            instances=[records.an_instance(0, process_guid="ghost", domain="shop")],
        )
    }
    text = run("explain", "cell-1").text
    assert 'no LRP is defined for it; kept until domain "shop" is marked fresh' in text


def test_an_unknown_index_exits_with_3(plant: Plant, run: Run) -> None:
    result = run("explain", "web/7")
    assert (result.status, result.err) == (
        3,
        "diegod: instance web/7 not found. To list the instances: diegod explain web\n",
    )


def test_an_index_shows_both_its_unplaced_and_its_suspect_instance(plant: Plant, run: Run) -> None:
    rows = [
        records.an_instance(0, state=ActualLrp.UNCLAIMED, cell_id="", placement_error="no room"),
        records.an_instance(0, presence=ActualLrp.SUSPECT, cell_id="cell-3", instance_guid="s"),
    ]
    del plant.lrps["web"].instances[:]
    plant.lrps["web"].instances.extend(rows)
    text = run("explain", "web/0").text
    assert "web/0 is not placed: 2 of 3 cells can run it" in text
    assert "RUNNING, SUSPECT" in text
    assert "cell-3 is missing; kept until its replacement is running" in text


def test_a_finished_task_shows_the_cell_that_ran_it(plant: Plant, run: Run) -> None:
    plant.tasks = {"done": records.a_task("done")}
    plant.tasks["done"].ClearField("callback")
    text = run("explain", "done").text
    assert text.splitlines()[0] == "done ran on cell-1"
    assert "finished; retained until it is deleted or expires" in text


def test_a_failed_task_shows_its_failure_reason(plant: Plant, run: Run) -> None:
    task = records.a_task("done")
    task.failed, task.failure_reason = (
        True,
        "exited with status 137: out of memory (limit 8 MB, -m)",
    )
    plant.tasks = {"done": task}
    (line,) = [one for one in run("explain", "done").text.splitlines() if "failed because" in one]
    assert line.endswith("out of memory (limit 8 MB, -m)")
