"""Formats the cluster's problems for the page, each with a link to its subject. Pure."""

from collections.abc import Iterator, Mapping, Sequence

from diegod.dashboard.commands import in_context
from diegod.models.cluster.alarms import fix_text
from diegod.models.network.routes import route_name
from diegod.models.timestamps import seconds
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import DesiredLrp
from diegod.views.problems import is_critical

#: These types of subjects have no page of their own. Any other subject is the address of its page.
_LISTS = {
    "bbs": "cluster",
    "cluster": "cluster",
    "domain": "tasks",
    "repository": "volumes",
    "router": "routers",
}


def problem_row(
    problem: ClusterProblem,
    lrps: Mapping[str, DesiredLrp],
    context: str | None,
    lines: Sequence[str] = (),
) -> dict[str, object]:
    """`lines` are the end of the subject's log. They replace the output that the cause quotes."""
    kind, _, name = problem.subject.partition("/")
    page, lrp = _page(problem.subject), lrps.get(name) if kind == "lrp" else None
    if lrp and lrp.app:
        page = f"app/{lrp.domain}/{lrp.app}"
    is_local = bool(problem.node_id)  # the page offers only commands that run on any client
    fix = fix_text(problem.fix, problem.command if is_local else "", problem.node_id)
    cause = (problem.short_cause if lines else "") or problem.cause
    routes = _routes(lrp) if lrp and is_critical(problem) else ()
    return {
        "kind": problem.kind,
        "about": name or kind,
        "text": f"{cause.rstrip('.')}. {fix}" if fix else cause,
        "command": "" if is_local else in_context(problem.command, context),
        "serious": is_critical(problem),
        "since": seconds(problem.since),
        "page": page,
        "pages": sorted({*map(_page, (problem.subject, *problem.affected)), *routes}),
        "lines": list(lines),
    }


def _page(subject: str) -> str:
    return _LISTS.get(subject.partition("/")[0], subject)


def _routes(lrp: DesiredLrp) -> Iterator[str]:
    return (f"route/{route_name(each)}" for each in lrp.routes.http)
