"""Builds a record's detail page from the output of `show`, `explain`, `history` and `story`.

The texts are the same as those of the commands. Data that updates live belongs in `board`.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, TypeVar

from diegod.dashboard import commands
from diegod.dashboard.actions import offers
from diegod.dashboard.actions.requests import ActionRequest, OfferFilter
from diegod.dashboard.commands import Command, command_line, in_domain
from diegod.dashboard.crashes import with_crashes_folded, without_reasons
from diegod.dashboard.rights import read_user
from diegod.deploy.lookup.refs import split_instance
from diegod.deploy.lookup.subject import CELL, LRP, SCHEDULE, TASK, Subject
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp, LrpVersion
from diegod.views.cell_fields import cell_fields
from diegod.views.cluster_facts import read_cluster_facts
from diegod.views.explain_text import fields, filter_view, headline
from diegod.views.explanations import ActiveBrain, explained, explained_lrp
from diegod.views.lrp_fields import lrp_fields
from diegod.views.lrp_versions import version_view
from diegod.views.schedules import schedule_fields
from diegod.views.stories import story_of
from diegod.views.story_lines import story_view
from diegod.views.tables import RecordView
from diegod.views.task_fields import task_fields

if TYPE_CHECKING:
    from diegod.client import Client

R = TypeVar("R")
Sheet = Mapping[str, Any]

KINDS = (LRP, TASK, CELL, SCHEDULE)
#: The fields that would repeat the reason of a crash, which the page shows in one place.
_QUOTING_CRASHES = ("status", "reason", "state", "cause")


async def subject_of(client: "Client", kind: str, ref: str) -> Subject:
    """Look up a record by its full name. Raise DomainError (RESOURCE_NOT_FOUND) if it is absent."""
    name, index = split_instance(ref) if kind == LRP else (ref, None)
    getters: Mapping[str, Callable[[str], Any]] = {
        TASK: client.tasks.get,
        LRP: client.lrps.get,
        CELL: client.cells.get,
        SCHEDULE: client.schedules.get,
    }
    subject = Subject(ref, **{kind: await getters[kind](name)}, index=index)
    if index is not None and not subject.instances:
        raise DomainError(Reason.RESOURCE_NOT_FOUND, f"instance {ref} not found")
    return subject


async def sheet(client: "Client", kind: str, ref: str, now: float, context: str | None) -> Sheet:
    subject = await subject_of(client, kind, ref)
    around = await read_cluster_facts(client)
    brain = ActiveBrain(client)
    tables, domain = [], _other_domain(client, subject)
    instances = subject.instances if subject.lrp is not None else []
    versions: Sequence[LrpVersion] = ()
    if subject.lrp is not None and subject.index is None:
        first = await explained_lrp(client, subject.lrp, around, brain, now)
        versions = (await client.lrps.history(ref)).versions
        for each in versions:
            each.reason = without_reasons(each.reason, instances)
        tables = [table("Versions", version_view(now), versions)]
    else:
        first = (await explained(client, subject, around, brain, now))[0]
        instances = instances if first.failed_because else []
    refusing = [each for each in first.placement.filters if each.refused] if first.placement else []
    if refusing and not first.cell:
        tables.append(table("Why it cannot be placed", filter_view(), refusing))
    return {
        "headline": headline(first),
        "standing": _filled(fields(first, now), instances),
        "fields": _filled(_fields(subject, now), instances),
        "tables": tables,
        "commands": [
            {"what": what, "command": command_line(in_domain(words, domain), context)}
            for what, words in _commands(subject)
        ],
        "actions": OfferFilter(await read_user(client), caller_domain(client), context).forms(
            _offers(subject, versions[::-1])
        ),
    }


async def story(client: "Client", kind: str, ref: str) -> Sheet:
    """Return a record's story. `problems` lists the cells that could not be queried."""
    problems: list[str] = []
    name = ref if kind == LRP and "/" in ref else f"{kind}:{ref}"
    lines = await story_of(client, name, problems.append)
    if kind == LRP and "/" not in ref:
        instances = (await client.lrps.get(ref)).instances
        lines = [replace(line, why=without_reasons(line.why, instances)) for line in lines]
    folded, view = with_crashes_folded(lines), story_view()
    # The page converts only a complete time to its own zone.
    time = replace(view.columns[0], text=lambda line: line.at.ToJsonString())
    view = replace(view, columns=[time, *view.columns[1:]])
    return {
        "table": table("Story", view, folded),
        "unfolded": table("Story", view, lines) if len(folded) < len(lines) else None,
        "problems": problems,
    }


def table(title: str, view: RecordView[R], rows: Sequence[R]) -> Sheet:
    """Return a table with the command's columns, omitting those that are empty in every row."""
    columns = [column for column in view.columns if not column.wide]
    texts = [[column.text(row) for column in columns] for row in rows]
    filled = [n for n, _ in enumerate(columns) if any(row[n] for row in texts)]
    return {
        "title": title,
        "columns": [columns[n].title.capitalize() for n in filled],
        "rows": [[row[n] for n in filled] for row in texts],
        "nothing": view.nothing,
    }


def _filled(
    pairs: Iterable[tuple[str, str]], instances: Sequence[ActualLrp]
) -> list[tuple[str, str]]:
    return [
        (name, without_reasons(value, instances) if name in _QUOTING_CRASHES else value)
        for name, value in pairs
        if value
    ]


def _fields(subject: Subject, now: float) -> Iterable[tuple[str, str]]:
    if subject.task is not None:
        return task_fields(subject.task)
    if subject.cell is not None:
        return cell_fields(subject.cell, now)
    if subject.schedule is not None:
        return schedule_fields(subject.schedule)
    assert subject.lrp is not None
    return lrp_fields(subject.lrp.desired_lrp) if subject.index is None else ()


def _other_domain(client: "Client", subject: Subject) -> str:
    """Return the domain of a task or an LRP, unless it is the caller's."""
    row = subject.lrp.desired_lrp if subject.lrp is not None else subject.task
    return row.domain if row is not None and row.domain != caller_domain(client) else ""


def _commands(subject: Subject) -> Iterable[Command]:
    if subject.task is not None:
        return commands.of_task(subject.task)
    if subject.cell is not None:
        return commands.of_cell(subject.cell.cell)
    if subject.schedule is not None:
        return commands.of_schedule(subject.schedule)
    if subject.index is not None:
        return commands.of_instance(subject.instances[0])
    assert subject.lrp is not None
    return commands.of_lrp(subject.lrp.desired_lrp)


def _offers(subject: Subject, past: Sequence[LrpVersion]) -> Iterable[ActionRequest]:
    if subject.task is not None:
        return offers.of_task(subject.task)
    if subject.cell is not None:
        return offers.of_cell(subject.cell.cell)
    if subject.schedule is not None:
        return offers.of_schedule(subject.schedule)
    assert subject.lrp is not None
    return offers.of_lrp(subject.lrp.desired_lrp, past) if subject.index is None else ()
