"""Formats the list of problems for the terminal and for JSON. Pure."""

from collections.abc import Iterator, Sequence

from diegod.models.cluster.alarms import fix_text
from diegod.models.hints.printable import one_line
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.views.records import since

_SHOWN_MAX = 15


def is_critical(problem: ClusterProblem) -> bool:
    return problem.severity == ClusterProblem.CRITICAL


def problem_line(problem: ClusterProblem) -> str:
    fix = fix_text(problem.fix, problem.command, problem.node_id)
    return one_line(f"{problem.cause.rstrip('.')}. {fix}" if fix else problem.cause)


def problem_fields(
    problems: Sequence[ClusterProblem], now: float, *, shows_all: bool
) -> Iterator[tuple[str, str]]:
    """Yield the verdict, and then the first problems of each severity with their ages."""
    critical = [*filter(is_critical, problems)]
    count = f"{len(critical)} problem{'' if len(critical) == 1 else 's'}"
    yield "health", f"NOT HEALTHY: {count}" if critical else "healthy"
    for label, found in ("problem", critical), ("warning", problems[len(critical) :]):
        shown = found if shows_all else found[:_SHOWN_MAX]
        for each in shown:
            age = f" ({since(each.since, now)})" if each.HasField("since") else ""
            yield label + age, problem_line(each)
        if len(found) > len(shown):
            yield label, f"{len(found) - len(shown)} more. diegod status -o wide"


def problem_form(problem: ClusterProblem) -> dict[str, object]:
    return {
        "kind": problem.kind,
        "severity": "critical" if is_critical(problem) else "warning",
        "subject": problem.subject,
        "domain": problem.domain,
        "since": problem.since.ToJsonString() if problem.HasField("since") else None,
        "what": problem.cause,
        "fix": problem.fix,
        "command": problem.command,
        "node_id": problem.node_id,
        "affected": [*problem.affected],
        "blocks_restarts": problem.blocks_restarts,
        "source": problem.source,
        "about": problem.about,
    }
