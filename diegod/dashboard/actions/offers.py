"""Selects the actions that a page offers for a record. Pure. The BBS decides who may run them."""

from collections.abc import Iterable, Iterator, Sequence

from diegod.dashboard.actions.declaration import ActionInput
from diegod.dashboard.actions.requests import ActionRequest
from diegod.dashboard.apps import ShownApp
from diegod.deploy.lrp_control import rollback_changes
from diegod.models.lifecycle.rollback_targets import default_target
from diegod.specs.apps.procfile import WEB
from diegod.specs.apps.rollback import (
    migration_notes,
    releases_since,
    restored_config,
    rollback_effects,
)
from diegod.v1.app_pb2 import Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Cell, DesiredLrp, LrpVersion, Rollout, Task, TaskSchedule


def of_app(shown: ShownApp, rollback: Iterable[ActionRequest]) -> Iterator[ActionRequest]:
    if shown.app.is_connected and not shown.app.removing:
        yield ActionRequest("app/deploy", shown.app.name, shown.app.domain)
    if shown.app.removing or not shown.app.current_release:
        return
    yield from rollback
    yield from _controls("app", shown.app.name, shown.app.domain, shown.processes.values())
    for process, lrp in shown.processes.items():
        values = {"process": process, "instances": str(lrp.instances)}
        yield ActionRequest("app/scale", shown.app.name, shown.app.domain, values)


def rollbacks(shown: ShownApp, default_hostname: str) -> list[ActionRequest]:
    """Return a rollback to each earlier release, newest first. Each names what it changes."""
    current, served, offers = shown.current, shown.processes.get(WEB, DesiredLrp()).routes, []
    for each in (x for x in shown.releases if x.state == Release.SUPERSEDED):
        restored = restored_config(each, current.config, served, default_hostname)
        effects = [*rollback_effects(each.config, current.config, restored)]
        effects += migration_notes(releases_since(each, shown.releases), restored)
        values = {"release": str(each.number), "current": str(current.number)}
        offers.append(ActionRequest("app/rollback", each.app, each.domain, values, effects=effects))
    return offers


def promotions(shown: ShownApp, apps: Iterable[ShownApp]) -> Iterator[ActionRequest]:
    """Offer its original and the other apps of the project, except previews and its copies."""
    source = shown.current
    targets = [each.app for each in apps if _is_original(each, shown)]
    targets += (
        each.app
        for each in apps
        if not {*source.source_ids}.isdisjoint(each.current.source_ids)
        if not (each.key == shown.key or _is_original(each, shown) or _is_original(shown, each))
        if "PREVIEW_BRANCH" not in each.current.config.environment_variables
    )
    names = [x.name if x.domain == source.domain else f"{x.domain}/{x.name}" for x in targets]
    if names and source.HasField("source") and not shown.app.removing:
        values = {"release": str(source.number), "app": names[0]}
        choices = {"app": {each: each for each in names}}
        yield ActionRequest("app/promote", source.app, source.domain, values, choices)


def _is_original(shown: ShownApp, copy: ShownApp) -> bool:
    original = copy.current.config.original
    return (shown.app.domain, shown.app.name) == (original.domain, original.name)


def of_project(name: str, lrps: Iterable[DesiredLrp]) -> Iterator[ActionRequest]:
    return _controls("project", name, name, lrps)


def of_lrp(lrp: DesiredLrp, past: Sequence[LrpVersion]) -> Iterator[ActionRequest]:
    """Yield the actions for an LRP. `past` has its versions, oldest first.

    An app's LRP has none: it is changed through the app, so that the releases stay accurate.
    """
    if lrp.removing or lrp.app:
        return
    guid, seen = lrp.process_guid, {"version": str(lrp.version)}
    if lrp.rollout.state == Rollout.CANARIES and not lrp.stopped:
        yield ActionRequest("lrp/promote", guid, lrp.domain, seen)
    if not lrp.stopped:
        yield from _lrp_rollback(lrp, past)
    yield from _controls("lrp", guid, lrp.domain, [lrp])
    if not lrp.stopped and lrp.mode != LrpDefinition.GLOBAL:
        yield ActionRequest("lrp/scale", guid, lrp.domain, {"instances": str(lrp.instances)})
    if not lrp.stopped:
        yield ActionRequest("lrp/env", guid, lrp.domain)


def _lrp_rollback(lrp: DesiredLrp, past: Sequence[LrpVersion]) -> Iterator[ActionRequest]:
    """Yield what `lrp rollback` would do, with its target and the target's differences."""
    guid, values = lrp.process_guid, {"version": str(lrp.version), "target": str(lrp.version)}
    if lrp.HasField("waiting"):
        yield ActionRequest("lrp/discard", guid, lrp.domain, values)
    elif target := default_target(lrp, past, lambda each: each.definition):
        key = "lrp/abort" if lrp.rollout.state == Rollout.CANARIES else "lrp/rollback"
        values["target"] = str(target.version)
        effects = [f"Changes: {'; '.join(rollback_changes(past[-1], target))}"]
        yield ActionRequest(key, guid, lrp.domain, values, effects=effects)


def _controls(
    kind: str, name: str, domain: str, lrps: Iterable[DesiredLrp]
) -> Iterator[ActionRequest]:
    stopped = {each.stopped for each in lrps}
    verbs = [
        *(["start"] if True in stopped else []),
        *(["restart", "stop"] if False in stopped else []),
    ]
    return (ActionRequest(f"{kind}/{verb}", name, domain) for verb in verbs)


def of_task(task: Task) -> Iterator[ActionRequest]:
    if task.state in (Task.PENDING, Task.RUNNING):
        yield ActionRequest("task/cancel", task.task_guid, task.domain)


def of_schedule(schedule: TaskSchedule) -> Iterator[ActionRequest]:
    fields = [
        ActionInput(x.name)
        if x.required
        else ActionInput(x.name, hint=f"Default: {x.default_value or 'empty'}", is_optional=True)
        for x in schedule.parameters
    ]
    key = "schedule/dispatch" if fields else "schedule/run"
    yield ActionRequest(key, schedule.name, schedule.domain, items={"parameters": fields})


def of_backups(schedules: Sequence[TaskSchedule], *, has_offsite: bool) -> Iterator[ActionRequest]:
    """Yield a volume's backup actions: its own schedules, and the cluster backup."""
    yield from (ActionRequest("schedule/backup", each.name, each.domain) for each in schedules)
    if has_offsite:
        yield ActionRequest("cluster/backup", "")


def of_cell(cell: Cell) -> Iterator[ActionRequest]:
    if cell.cordoned or cell.HasField("drain"):
        yield ActionRequest("cell/uncordon", cell.cell_id)
    if cell.state == Cell.PRESENT and not cell.HasField("drain"):
        yield ActionRequest("cell/drain", cell.cell_id)
