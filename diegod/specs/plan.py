"""Plans what `apply` would do to an LRP: the changed fields, and the effect on each instance.

It follows the rules by which the BBS stores a definition and the brain rolls it out. Pure. Does not
belong here: querying the cluster (`diegod.deploy.documents.lrp_plans`), terminal output
(`diegod.cli.definition.plans`), and documents without instances (`plan_others.py`).
"""

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass
from enum import StrEnum

from diegod.models.databases.admission import replacement_problem
from diegod.models.definitions import in_place
from diegod.models.definitions.rows import lrp_row
from diegod.models.lifecycle.autoscaling import instances_after_desire
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.lifecycle.instance_health import state_name
from diegod.models.lifecycle.retirement import max_unavailable, starts_first
from diegod.models.network.workload_names import name_of
from diegod.specs.definition_diff import FieldChange, differences
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout


class Action(StrEnum):
    CREATE = "create"
    UPDATE = "update"  # a changed definition: a rollout, unless no container is affected
    SCALE = "scale"  # only the number of instances changes
    NONE = "none"


class PlanStep(StrEnum):
    """The planned action for one instance."""

    CREATED = "created"
    REPLACED_START_FIRST = "replaced, new instance starts first"
    REPLACED_STOP_FIRST = "replaced, old instance stops first"
    REPLACED_AT_ONCE = "replaced immediately"  # it does not run
    STOPPED = "stopped"


@dataclass(frozen=True)
class InstanceStep:
    index: int
    step: PlanStep
    state: str = ""  # the state of the current instance
    cell_id: str = ""


@dataclass(frozen=True)
class Plan:
    """The plan for one document. `revision` is that of the stored row, or 0 if there is none."""

    name: str
    action: Action
    revision: int
    version: int = 0  # the LRP's resulting version
    changes: tuple[FieldChange, ...] = ()
    steps: tuple[InstanceStep, ...] = ()
    notes: tuple[str, ...] = ()  # sentences that describe the next steps
    refusal: str = ""  # why apply would be rejected; if set, the other fields do not apply
    kind: str = "lrp"
    #: Of an app: the manual changes that remain. `old` is the manifest's value.
    retained: tuple[FieldChange, ...] = ()

    @property
    def changes_something(self) -> bool:
        return self.action is not Action.NONE


def plan(current: DesiredLrp | None, instances: Sequence[ActualLrp], new: LrpDefinition) -> Plan:
    """Plan an LRP's change.

    `current` includes its definition. `new` is validated and has its defaults filled in.
    """
    new = deepcopy(new)
    new.instances = instances_after_desire(current, new)
    if current is None:
        return _creation(new)
    if current.domain != new.domain:
        domain = f"{current.process_guid} is in domain {current.domain}"
        return _refused(current, new, f"{domain}; an LRP cannot change its domain")
    if not current.removing and (why := replacement_problem(current.definition, new)):
        return _refused(current, new, why)
    changes = tuple(differences(_as_scaled(current), new))
    of_definition = [change for change in changes if change.path != "instances"]
    is_seen = not all(in_place.is_in_place(new, change.path) for change in changes)
    is_rollout = is_seen or current.removing
    if not changes and not current.removing:
        return _nothing(current, instances)
    action = Action.UPDATE if of_definition or current.removing else Action.SCALE
    return Plan(
        name=name_of(new),
        action=action,
        revision=current.provenance.revision,
        version=current.version + is_rollout,
        changes=changes,
        steps=() if _stays_stopped(current) else tuple(_steps(instances, new, is_seen)),
        notes=tuple(_notes(current, instances, new, is_rollout)),
    )


def _creation(new: LrpDefinition) -> Plan:
    steps = tuple(InstanceStep(index, PlanStep.CREATED) for index in range(_wanted(new)))
    return Plan(
        name=name_of(new),
        action=Action.CREATE,
        revision=0,
        version=1,
        changes=tuple(differences(LrpDefinition(), new)),
        steps=steps,
        notes=_GLOBAL_NOTES if new.mode == LrpDefinition.GLOBAL else (),
    )


def _refused(current: DesiredLrp, new: LrpDefinition, why: str) -> Plan:
    revision = current.provenance.revision
    return Plan(new.process_guid, Action.NONE, revision, current.version, refusal=why)


def _nothing(current: DesiredLrp, instances: Sequence[ActualLrp]) -> Plan:
    notes = []
    if current.stopped:
        notes.append(_STOPPED.format(current.process_guid))
    if current.HasField("waiting"):
        notes.append("this definition is stored, and waits for its dependencies")
    if current.rollout.state != Rollout.DONE:
        ours = current.definition_revision
        new = sum(r.definition_revision == ours and _stays(r) for r in instances)
        state = Rollout.State.Name(current.rollout.state)
        notes.append(
            f"a rollout is in progress ({state}): {new} of {current.instances} "
            "instances are updated"
        )
    revision = current.provenance.revision
    return Plan(name_of(current), Action.NONE, revision, current.version, notes=tuple(notes))


def _as_scaled(current: DesiredLrp) -> LrpDefinition:
    """Return the stored definition with the row's current number of instances."""
    definition = LrpDefinition()
    definition.CopyFrom(current.definition)
    definition.instances = latest_instances(current)
    return definition


def _wanted(new: LrpDefinition) -> int:
    """Return the desired indexes. For a GLOBAL LRP, only the brain knows them."""
    return 0 if new.mode == LrpDefinition.GLOBAL else new.instances


def _stays_stopped(current: DesiredLrp) -> bool:
    """Whether the LRP stays stopped. An LRP that is applied during its removal starts again."""
    return current.stopped and not current.removing


def _steps(
    instances: Sequence[ActualLrp], new: LrpDefinition, is_another: bool
) -> list[InstanceStep]:
    """Plan each instance's step.

    `is_another` means that the definition differs from that of the existing instances.
    """
    rows = {row.index: row for row in instances if _stays(row)}
    is_global = new.mode == LrpDefinition.GLOBAL
    steps = []
    for index in sorted({*rows, *range(_wanted(new))}):
        row = rows.get(index)
        if row is None:
            steps.append(InstanceStep(index, PlanStep.CREATED))
        elif not is_global and index >= new.instances:
            steps.append(_step(row, PlanStep.STOPPED))
        elif is_another:
            steps.append(_step(row, _replacement(row, new)))
    return steps


def _stays(row: ActualLrp) -> bool:
    """Whether the instance is neither evacuating nor stopping."""
    return row.presence != ActualLrp.EVACUATING and not row.stopping


def _step(row: ActualLrp, step: PlanStep) -> InstanceStep:
    state = state_name(row)
    return InstanceStep(row.index, step, state, row.cell_id or row.placed_cell_id)


def _replacement(row: ActualLrp, new: LrpDefinition) -> PlanStep:
    if row.state in (ActualLrp.UNCLAIMED, ActualLrp.CRASHED):
        return PlanStep.REPLACED_AT_ONCE
    is_first = starts_first(lrp_row(new))
    return PlanStep.REPLACED_START_FIRST if is_first else PlanStep.REPLACED_STOP_FIRST


_STOPPED = "the LRP is stopped and will stay stopped. To start it: diegod lrp start {}"
_GLOBAL_NOTES = ("one instance on each eligible cell",)


def _notes(
    current: DesiredLrp, instances: Sequence[ActualLrp], new: LrpDefinition, is_rollout: bool
) -> list[str]:
    notes = list(_GLOBAL_NOTES) if new.mode == LrpDefinition.GLOBAL else []
    if current.removing:
        notes.append("the LRP is being removed, and will be created again")
    if _stays_stopped(current):
        return [*notes, _STOPPED.format(current.process_guid)]
    if current.HasField("waiting"):
        notes.append("this definition replaces the one that waits for its dependencies")
    if not is_rollout:
        return notes
    if new.depends_on and not current.removing:
        notes.append(f"version {current.version} keeps running until the dependencies are met")
    if current.rollout.state != Rollout.DONE and not current.removing:
        notes.append(f"this update supersedes the unfinished rollout of version {current.version}")
    return [*notes, *_manner(new), _on_failure(current, instances, new.update)]


def _manner(new: LrpDefinition) -> list[str]:
    policy, desired = new.update, lrp_row(new)
    if policy.strategy == UpdatePolicy.RECREATE:
        return ["all old instances stop before the first new one starts"]
    healthy = f"healthy for {policy.min_healthy_ms / 1000:g} s"
    if starts_first(desired):
        how = f"each new instance must be {healthy} before the old one stops"
    else:
        fewer = max_unavailable(desired)
        how = f"each old instance stops before the new one starts, with at most {fewer} unavailable"
    notes = [f"{policy.max_in_flight} at a time: {how}"]
    if policy.allow_standbys:
        notes.append("standbys are replaced first, then the ready instances")
    if policy.canaries:
        what = "canary" if policy.canaries == 1 else "canaries"
        go_on = f"diegod lrp promote {new.process_guid}"
        notes.append(
            f"{policy.canaries} {what} first; once {healthy}, the rollout waits for: {go_on}"
        )
    if policy.HasField("canary_percent"):
        notes.append(f"the canaries receive {policy.canary_percent}% of the routed requests")
    return notes


def _on_failure(current: DesiredLrp, instances: Sequence[ActualLrp], policy: UpdatePolicy) -> str:
    """Describe the brain's response if new instances crash, or none becomes healthy in time."""
    deadline = (
        "if new instances crash, or none becomes healthy within "
        f"{policy.progress_deadline_ms / 1000:g} s"
    )
    is_stable = current.rollout.state == Rollout.DONE
    is_or_was = is_stable or current.rollout.stable_definition_revision != 0
    serves = any(row.routable and row.state == ActualLrp.RUNNING for row in instances)
    back = (is_or_was or serves) and not current.removing
    if policy.on_failure == UpdatePolicy.ROLLBACK and back:
        return f"{deadline}, the update is rolled back automatically"
    return f"{deadline}, the update is paused"
