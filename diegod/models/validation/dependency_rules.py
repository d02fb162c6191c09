"""Validates `depends_on`, which is the same for tasks and LRPs, and the jobs of a domain.

The brain decides at run time whether a dependency is met.
"""

from collections.abc import Iterator, Sequence

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import Dependency
from diegod.v1.record_pb2 import Job

_JOB_BYTES_MAX = 1024
_LRP_CONDITIONS = (Dependency.DEFAULT, Dependency.HEALTHY, Dependency.STARTED)
_TASK_CONDITIONS = (
    Dependency.DEFAULT,
    Dependency.SUCCEEDED,
    Dependency.COMPLETED,
    Dependency.STARTED,
)


def dependencies(path: str, deps: Sequence[Dependency], own: tuple[str, str]) -> Iterator[Problem]:
    """Validate `depends_on`. `own` is the dependent workload, such as ("lrp", "web")."""
    if len(deps) > limits.DEPENDENCIES_MAX:
        yield Problem(
            path, f"{len(deps)} dependencies, at most {limits.DEPENDENCIES_MAX} are allowed"
        )
        return
    for number, dep in enumerate(deps):
        yield from _dependency(f"{path}[{number}]", dep, own)
    yield from rules.unique(path, [_target_text(dep) for dep in deps])


def job_problems(jobs: Sequence[Job]) -> Iterator[Problem]:
    if len(jobs) > limits.DOMAIN_JOBS_MAX:
        yield Problem("jobs", f"{len(jobs)} jobs, at most {limits.DOMAIN_JOBS_MAX} are allowed")
        return
    for number, job in enumerate(jobs):
        for field in ("name", "task"):
            yield from rules.required(f"jobs[{number}].{field}", getattr(job, field))
            yield from rules.guid(f"jobs[{number}].{field}", getattr(job, field))
        if job.ByteSize() > _JOB_BYTES_MAX:
            yield Problem(f"jobs[{number}]", f"is larger than {_JOB_BYTES_MAX} bytes")
    yield from rules.unique("jobs", [job.name for job in jobs])


def _dependency(path: str, dep: Dependency, own: tuple[str, str]) -> Iterator[Problem]:
    if bool(dep.lrp) == bool(dep.task):
        yield Problem(path, "exactly one of lrp and task is required")
        return
    kind = "lrp" if dep.lrp else "task"
    yield from rules.guid(f"{path}.{kind}", getattr(dep, kind))
    if (kind, getattr(dep, kind)) == own:
        yield Problem(f"{path}.{kind}", f"{own[1]} cannot depend on itself")
    allowed = _LRP_CONDITIONS if dep.lrp else _TASK_CONDITIONS
    if dep.condition not in allowed:
        names = " or ".join(Dependency.Condition.Name(each) for each in allowed if each)
        found = _condition_name(dep.condition)
        target = "an LRP" if dep.lrp else "a task"
        yield Problem(f"{path}.condition", f"{found} is not valid for {target}: use {names}")


def _condition_name(condition: int) -> str:
    known = condition in Dependency.Condition.values()
    return Dependency.Condition.Name(condition) if known else str(condition)  # type: ignore[arg-type]


def _target_text(dep: Dependency) -> str:
    return f"lrp {dep.lrp}" if dep.lrp else f"task {dep.task}"
