"""Checks that a definition does not combine a replicated volume with incompatible mounts."""

from collections.abc import Callable, Iterator

from diegod.models.errors import Problem
from diegod.models.replication.mounts import combination_problem
from diegod.models.validation.admission import Definition, Work
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from diegod.v1.record_pb2 import Volume, VolumeUse


def combines_volumes(definition: Definition) -> bool:
    return any(sum(bool(m.volume) for m in w.volume_mounts) > 1 for _, w in _workloads(definition))


def combination_problems(
    definition: Definition, volume_of: Callable[[str], Volume | None]
) -> Iterator[Problem]:
    for path, workload in _workloads(definition):
        uses = [
            VolumeUse(
                volume=mount.volume,
                per_instance=mount.per_instance,
                index=mount.index,
                written=not mount.read_only,
                domain=definition.domain or workload.domain or DEFAULT_DOMAIN,
            )
            for mount in workload.volume_mounts
            if mount.volume
        ]
        if problem := combination_problem(uses, volume_of):
            yield Problem(f"{path}volume_mounts", problem)


def _workloads(definition: Definition) -> Iterator[tuple[str, Work]]:
    if isinstance(definition, Work):
        yield "", definition
    elif isinstance(definition, TaskScheduleDefinition):
        yield "task.", definition.task
        for number, step in enumerate(definition.steps):
            yield f"steps[{number}].task.", step.task
