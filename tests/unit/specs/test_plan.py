"""Plans list exactly the fields and instances that `apply` would change, using only the rows."""

import pytest
from hypothesis import given

from diegod.engines.valkey import VALKEY
from diegod.models.validation.admission import fill_defaults, lrp_row, problems, task_row
from diegod.models.validation.former_defaults import START_DEADLINE_MS
from diegod.specs.databases.definitions import server_definition, updated_server
from diegod.specs.files import parse_spec
from diegod.specs.json_form import spec_form
from diegod.specs.plan import Action, Plan, PlanStep, plan
from diegod.specs.plan_others import plan_domain, plan_schedule, plan_task
from diegod.specs.yaml_nodes import dump
from diegod.v1.definition_pb2 import (
    DomainDefinition,
    LrpDefinition,
    PortMapping,
    TaskDefinition,
    TaskScheduleDefinition,
    UpdatePolicy,
)
from diegod.v1.record_pb2 import (
    ActualLrp,
    DesiredLrp,
    Domain,
    Provenance,
    Rollout,
    Task,
    TaskSchedule,
)
from tests.unit.models.legal_definitions import lrps, tasks
from tests.unit.models.samples import a_full_lrp, a_task, an_lrp


def filled(definition: LrpDefinition) -> LrpDefinition:
    copy = LrpDefinition()
    copy.CopyFrom(definition)
    fill_defaults(copy)
    return copy


def stored(definition: LrpDefinition, **changes: object) -> DesiredLrp:
    """Return the row that `Get` would return some time after the definition was applied."""
    whole = filled(definition)
    row = lrp_row(whole)
    row.definition.CopyFrom(whole)
    row.definition_revision = 10
    row.version = 3
    row.provenance.CopyFrom(Provenance(revision=12))
    row.MergeFrom(DesiredLrp(**changes))  # type: ignore[arg-type]
    return row


def an_instance(index: int, **changes: object) -> ActualLrp:
    given = {
        "process_guid": "web",
        "index": index,
        "instance_guid": f"i{index}",
        "state": ActualLrp.RUNNING,
        "cell_id": f"cell-{index}",
        "definition_revision": 10,
    } | changes
    return ActualLrp(**given)  # type: ignore[arg-type]


def steps(made: Plan) -> list[tuple[int, PlanStep]]:
    return [(each.index, each.step) for each in made.steps]


def paths(made: Plan) -> list[str]:
    return [change.path for change in made.changes]


@pytest.mark.integration
@given(lrps())
def test_planning_the_output_of_lrp_show_gives_no_change(definition: LrpDefinition) -> None:
    assert problems(definition) == []
    row = stored(definition)
    read = parse_spec("web.yaml", dump(spec_form(row.definition)).encode())
    assert read.problems == []
    (document,) = read.documents
    assert isinstance(document.definition, LrpDefinition)
    made = plan(row, [an_instance(0)], filled(document.definition))
    assert (made.action, made.changes, made.steps) == (Action.NONE, (), ())


@pytest.mark.integration
@given(lrps())
def test_planning_an_already_applied_file_gives_no_change(definition: LrpDefinition) -> None:
    assert plan(stored(definition), (), filled(definition)).action is Action.NONE


@pytest.mark.integration
@given(tasks())
def test_planning_the_output_of_task_show_gives_no_change(definition: TaskDefinition) -> None:
    assert problems(definition) == []
    fill_defaults(definition)
    row = task_row(definition)
    row.definition.CopyFrom(definition)
    (document,) = parse_spec("t.yaml", dump(spec_form(definition)).encode()).documents
    assert document.problems == ()
    assert isinstance(document.definition, TaskDefinition)
    fill_defaults(document.definition)
    made = plan_task(row, document.definition)
    assert (made.action, made.changes, made.refusal) == (Action.NONE, (), "")


@pytest.mark.integration
@given(lrps(), lrps())
def test_a_plan_has_changes_exactly_when_the_definitions_differ(
    old: LrpDefinition, new: LrpDefinition
) -> None:
    new.process_guid, new.domain = old.process_guid, old.domain
    made = plan(stored(old), (), filled(new))
    assert made.changes_something == (filled(old) != filled(new))
    assert len(set(paths(made))) == len(paths(made))


def test_a_new_lrp_is_created_with_all_its_instances() -> None:
    made = plan(None, (), filled(an_lrp(instances=2)))
    assert (made.action, made.revision, made.version) == (Action.CREATE, 0, 1)
    assert steps(made) == [(0, PlanStep.CREATED), (1, PlanStep.CREATED)]
    assert ("rootfs", None, "preloaded:busybox") in [
        (each.path, each.old, each.new) for each in made.changes
    ]


def test_changing_only_the_instance_count_replaces_no_instance() -> None:
    row = stored(an_lrp(instances=2))
    more = plan(row, [an_instance(0), an_instance(1)], filled(an_lrp(instances=3)))
    assert (more.action, paths(more), more.version) == (Action.SCALE, ["instances"], 3)
    assert steps(more) == [(2, PlanStep.CREATED)]
    fewer = plan(row, [an_instance(0), an_instance(1)], filled(an_lrp(instances=1)))
    assert steps(fewer) == [(1, PlanStep.STOPPED)]


def test_a_scaled_lrp_is_compared_with_its_current_instance_count() -> None:
    row = stored(an_lrp(instances=2))
    row.instances = 5
    assert plan(row, (), filled(an_lrp(instances=5))).action is Action.NONE
    assert paths(plan(row, (), filled(an_lrp(instances=2)))) == ["instances"]


def test_a_change_that_does_not_affect_containers_replaces_no_instance() -> None:
    row = stored(an_lrp(instances=1, ports=[PortMapping(container_port=80)]))
    new = filled(row.definition)
    new.routes.http.add(hostname="web.example.com", path="/", port=80)
    new.update.max_in_flight = 3
    new.depends_on.add(lrp="db")
    made = plan(row, [an_instance(0)], new)
    assert (made.action, made.version, made.steps) == (Action.UPDATE, 3, ())
    assert "routes.http[0].hostname" in paths(made)
    new.memory_mb = 256
    seen = plan(row, [an_instance(0)], new)
    assert (seen.version, steps(seen)) == (4, [(0, PlanStep.REPLACED_START_FIRST)])


def test_a_new_definition_replaces_each_instance_according_to_its_state() -> None:
    row = stored(an_lrp(instances=3))
    rows = [an_instance(0), an_instance(1, state=ActualLrp.CRASHED), an_instance(4)]
    made = plan(row, rows, filled(an_lrp(instances=3, memory_mb=256)))
    assert (made.action, made.version, made.revision) == (Action.UPDATE, 4, 12)
    assert [str(change) for change in made.changes] == ["memory_mb: 128 → 256"]
    assert steps(made) == [
        (0, PlanStep.REPLACED_START_FIRST),
        (1, PlanStep.REPLACED_AT_ONCE),
        (2, PlanStep.CREATED),
        (4, PlanStep.STOPPED),
    ]


@pytest.mark.parametrize(
    ("policy", "step", "note"),
    [
        (
            {"max_in_flight": 2},
            PlanStep.REPLACED_START_FIRST,
            "2 at a time: each new instance must be healthy",
        ),
        (
            {"order": UpdatePolicy.STOP_FIRST, "max_in_flight": 1, "max_unavailable": 1},
            PlanStep.REPLACED_STOP_FIRST,
            "with at most 1 unavailable",
        ),
        (
            {"strategy": UpdatePolicy.RECREATE},
            PlanStep.REPLACED_STOP_FIRST,
            "all old instances stop before the first new one starts",
        ),
        ({"canaries": 1}, PlanStep.REPLACED_START_FIRST, "1 canary first"),
    ],
)
def test_a_plan_uses_the_update_policy_of_the_new_definition(
    policy: dict[str, object], step: PlanStep, note: str
) -> None:
    new = an_lrp(memory_mb=256)
    new.update.MergeFrom(UpdatePolicy(**policy))  # type: ignore[arg-type]
    made = plan(stored(an_lrp()), [an_instance(0)], filled(new))
    assert steps(made) == [(0, step)]
    assert any(note in each for each in made.notes), made.notes


def test_a_stopped_lrp_stays_stopped() -> None:
    made = plan(stored(an_lrp(), stopped=True), (), filled(an_lrp(memory_mb=256)))
    assert (made.action, made.steps) == (Action.UPDATE, ())
    assert made.notes == (
        "the LRP is stopped and will stay stopped. To start it: diegod lrp start web",
    )


def test_applying_an_lrp_that_is_being_removed_restores_it() -> None:
    row = stored(an_lrp(instances=2), removing=True, stopped=True)
    rows = [an_instance(0), an_instance(1, stopping=True)]
    made = plan(row, rows, filled(an_lrp(instances=2)))
    assert (made.action, made.version) == (Action.UPDATE, 4)
    assert steps(made) == [(1, PlanStep.CREATED)], "what still runs of it stays"
    assert made.notes[-1].endswith("the update is paused"), "a new one has nothing to go back to"


def test_a_plan_ignores_evacuating_and_stopping_instances() -> None:
    rows = [
        an_instance(0, presence=ActualLrp.EVACUATING, instance_guid="old"),
        an_instance(0, state=ActualLrp.UNCLAIMED, cell_id=""),
        an_instance(1, stopping=True),
    ]
    made = plan(stored(an_lrp()), rows, filled(an_lrp(memory_mb=256)))
    assert steps(made) == [(0, PlanStep.REPLACED_AT_ONCE)]


def test_a_global_lrp_is_replaced_at_its_existing_indexes() -> None:
    new = an_lrp(mode=LrpDefinition.GLOBAL, memory_mb=256)
    row = stored(an_lrp(mode=LrpDefinition.GLOBAL))
    made = plan(row, [an_instance(0), an_instance(7)], filled(new))
    assert [each.index for each in made.steps] == [0, 7]
    assert "one instance on each eligible cell" in made.notes


def test_a_plan_reports_a_rollout_in_progress() -> None:
    row = stored(an_lrp(instances=2), rollout=Rollout(state=Rollout.ROLLING))
    rows = [an_instance(0), an_instance(1, definition_revision=7)]
    made = plan(row, rows, filled(an_lrp(instances=2)))
    assert made.notes == ("a rollout is in progress (ROLLING): 1 of 2 instances are updated",)
    other = plan(row, rows, filled(an_lrp(instances=2, memory_mb=256)))
    assert "this update supersedes the unfinished rollout of version 3" in other.notes


def test_automatic_rollback_is_planned_only_with_a_stable_version() -> None:
    new = filled(an_lrp(memory_mb=256))
    back, nowhere = (
        plan(stored(an_lrp(), rollout=rollout), (), new).notes[-1]
        for rollout in (Rollout(state=Rollout.DONE), Rollout(state=Rollout.ROLLING))
    )
    assert back.endswith("rolled back automatically")
    assert nowhere.endswith("the update is paused")


def test_changing_the_domain_is_rejected() -> None:
    made = plan(stored(an_lrp()), (), filled(an_lrp(domain="shop")))
    assert made.refusal == "web is in domain default; an LRP cannot change its domain"
    assert not made.changes_something


def test_replacing_the_server_of_a_database_is_rejected() -> None:
    server = filled(server_definition("default", "web", VALKEY, "docker://image", 64))
    assert "diegod db show web" in plan(stored(server), (), filled(an_lrp())).refusal
    larger = filled(updated_server(server, "docker://image", 128))
    assert plan(stored(server), (), larger).action is Action.UPDATE


def test_a_plan_hides_the_values_of_secret_fields() -> None:
    old = an_lrp(environment_variables={"TOKEN": "old-secret", "GONE": "gone-secret"})
    new = an_lrp(environment_variables={"TOKEN": "new-secret", "ADDED": "added-secret"})
    new.action.run.env["LANG"] = "run-secret"
    made = plan(stored(old), (), filled(new))
    assert "secret" not in str(made.changes)
    assert sorted(str(change) for change in made.changes) == [
        "action.run.env.LANG: (none) → (hidden)",
        "environment_variables.ADDED: (none) → (hidden)",
        "environment_variables.GONE: (hidden) → (none)",
        "environment_variables.TOKEN: (hidden) → (hidden)",
    ]


def test_a_plan_lists_each_removed_field() -> None:
    full = a_full_lrp()
    made = plan(stored(full), (), filled(an_lrp(domain="shop")))
    gone = {change.path for change in made.changes if change.new is None}
    assert {"ports[0].name", "check_definition.checks[2].command_check.args"} <= gone
    assert "metric_tags.team" in gone


def test_a_task_is_never_replaced() -> None:
    definition = a_task()
    fill_defaults(definition)
    row = task_row(definition)
    row.definition.CopyFrom(definition)
    row.state = Task.RUNNING
    assert plan_task(None, definition).action is Action.CREATE
    same = plan_task(row, definition)
    assert (same.action, same.notes) == (Action.NONE, ("the task already exists (RUNNING)",))
    other = TaskDefinition()
    other.CopyFrom(definition)
    other.memory_mb = 7
    refused = plan_task(row, other)
    assert "exists with a different definition" in refused.refusal
    assert paths(refused) == ["memory_mb"]


def test_plans_detect_new_and_changed_schedules_and_domains() -> None:
    schedule = TaskScheduleDefinition(name="nightly", cron="@daily", task=a_task(task_guid=""))
    fill_defaults(schedule)
    row = TaskSchedule(name="nightly", definition=schedule)
    assert plan_schedule(None, schedule).action is Action.CREATE
    assert plan_schedule(row, schedule).action is Action.NONE
    schedule.cron = "@hourly"
    assert paths(plan_schedule(row, schedule)) == ["cron"]
    new = DomainDefinition(domain="shop", ttl_s=60)
    assert plan_domain(None, new).action is Action.CREATE
    assert plan_domain(Domain(domain="shop", ttl_s=60), new).action is Action.UPDATE
    always = DomainDefinition(domain="shop")
    assert plan_domain(Domain(domain="shop"), always).action is Action.NONE


def test_a_plan_ignores_the_image_digest_pinned_in_an_existing_task() -> None:
    new = TaskDefinition(task_guid="t", rootfs="docker://app:1")
    stored = TaskDefinition(task_guid="t", rootfs=f"docker://app:1@sha256:{'a' * 64}")
    assert plan_task(Task(definition=stored), new).refusal == ""
    stored.rootfs = f"docker://app:2@sha256:{'a' * 64}"
    assert "exists with a different definition" in plan_task(Task(definition=stored), new).refusal


def test_a_plan_ignores_a_default_that_an_earlier_release_stored_in_a_task() -> None:
    asked = TaskDefinition(task_guid="t1")
    current = Task(task_guid="t1")
    current.definition.CopyFrom(asked)
    current.definition.start_deadline_ms = START_DEADLINE_MS
    assert not plan_task(current, asked).refusal
    asked.start_deadline_ms = 5
    assert plan_task(current, asked).refusal
