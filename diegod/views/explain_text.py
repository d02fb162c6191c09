"""Formats the output of `diegod explain`. Pure: `explain.py` collects the data."""

from collections.abc import Iterator
from dataclasses import dataclass
from math import inf
from typing import Any

from diegod.models.lifecycle.autoscaling import policy_text, reading_text
from diegod.models.quantities import age
from diegod.models.timestamps import seconds
from diegod.specs.json_form import json_form
from diegod.status import RecordStatus
from diegod.v1.brain_pb2 import (
    AutoscaleStatus,
    CellVerdict,
    Crowding,
    FilterCount,
    PlacementOptions,
)
from diegod.v1.definition_pb2 import AutoscalePolicy
from diegod.v1.record_pb2 import AutoscaleStep
from diegod.views.tables import Column, RecordView

_ENDED = ("COMPLETED", "RESOLVING")


@dataclass(frozen=True)
class Explained:
    """The explanation of one row: its cell, its status, and its placement options if unplaced."""

    name: str
    state: str
    cell: str
    status: RecordStatus
    placed_because: str = ""
    depends_on: tuple[str, ...] = ()
    due: tuple[str, ...] = ()  # the actions that a brain would take now
    placement: PlacementOptions | None = None
    summary: str = ""  # for an LRP: how many instances are serving
    crowded: tuple[Crowding, ...] = ()  # instances that could be spread more evenly
    failed_because: str = ""  # for a finished task or a crashed instance
    autoscale_policy: AutoscalePolicy | None = None
    autoscale: AutoscaleStatus | None = None  # None with a policy: the brain did not report one
    last_autoscale: AutoscaleStep | None = None
    backend: str = ""  # the one that the workload has chosen

    def form(self) -> dict[str, Any]:
        """Return the JSON form, including empty fields. Times are Unix timestamps in seconds."""
        form: dict[str, Any] = {
            "name": self.name,
            "state": self.state,
            "summary": self.summary,
            "cell_id": self.cell,
            "backend": self.backend,
            "at_rest": self.status.at_rest,
            "reason": self.status.reason,
            "deadline": self.status.deadline,
            "placed_because": self.placed_because,
            "failed_because": self.failed_because,
            "depends_on": list(self.depends_on),
            "due": list(self.due),
            "crowded": [json_form(each) for each in self.crowded],
        }
        if self.autoscale_policy is not None:
            form["autoscale"] = {
                "policy": json_form(self.autoscale_policy),
                "status": json_form(self.autoscale) if self.autoscale else None,
                "last_step": json_form(self.last_autoscale) if self.last_autoscale else None,
            }
        view = self.placement
        if view is not None:
            form["placement"] = {
                "strategy": view.strategy,
                "possible": len(_possible(view)),
                "refusal": view.refusal,
                "choice": view.choice,
                "filters": [json_form(each) for each in view.filters],
                "cells": [json_form(each) for each in view.cells],
            }
        return form


def _possible(view: PlacementOptions) -> list[CellVerdict]:
    """Return the eligible cells, best first."""
    possible = [cell for cell in view.cells if not cell.reasons]
    return sorted(possible, key=lambda c: (c.score if c.HasField("score") else inf, c.cell_id))


def _nearest_miss(view: PlacementOptions) -> CellVerdict | None:
    """Return the rejected cell that fails the fewest filters, then has the smallest shortage."""
    missed = [cell for cell in view.cells if cell.reasons]
    return min(missed, key=lambda c: (len(c.reasons), c.shortage, c.cell_id), default=None)


def together(each: Crowding) -> str:
    """Describe instances that share a cell, with the command that moves one of them."""
    return (
        f"{each.count} instances of {each.process_guid} are on {each.cell_id}, and "
        f"{each.better_cell_id} has free capacity. To move one: diegod lrp retire "
        f"{each.process_guid}/{each.index}"
    )


def when(deadline: float | None, now: float) -> str:
    """Format a deadline as `in 12s` or `now`. Return "" if nothing happens automatically."""
    if deadline is None:
        return ""
    return f"in {age(deadline - now)}" if deadline > now else "now"


def headline(explained: Explained) -> str:
    if explained.cell:
        verb = "ran" if explained.state in _ENDED else "is"
        return f"{explained.name} {verb} on {explained.cell}"
    if explained.summary:
        return f"{explained.name}: {explained.summary}"
    view = explained.placement
    if view is None:
        return f"{explained.name} is {explained.state}"
    count = len(view.cells)
    cells = f"{count} cell{'' if count == 1 else 's'}"
    return f"{explained.name} is not placed: {len(_possible(view))} of {cells} can run it"


def fields(explained: Explained, now: float) -> Iterator[tuple[str, str]]:
    """Yield the labelled fields of an explanation."""
    status = explained.status
    view = explained.placement
    if view is not None and view.choice:
        yield "would be placed on", _choice(view)
    if view is not None and _possible(view) and view.refusal:
        yield "rejected", view.refusal
    if view is not None and not _possible(view) and (nearest := _nearest_miss(view)):
        yield "closest match", miss(nearest)
    for each in explained.depends_on:
        yield "depends on", each
    if explained.cell or view is not None:  # otherwise it is in the headline
        yield "state", explained.state
    yield "backend", explained.backend
    yield "placed because", explained.placed_because
    yield "failed because", explained.failed_because
    yield "status" if status.at_rest else "reason", status.reason
    yield ("next change" if status.at_rest else "next step"), when(status.deadline, now)
    for due in explained.due:
        yield "pending action", due
    for crowding in explained.crowded:
        yield "not spread", together(crowding)
    yield from _autoscale_fields(explained, now)


def _autoscale_fields(explained: Explained, now: float) -> Iterator[tuple[str, str]]:
    if explained.autoscale_policy is None:
        return
    yield "autoscaling", policy_text(explained.autoscale_policy)
    if (status := explained.autoscale) is None:
        yield "decision", "none: no brain that supports autoscaling is active"
    else:
        for each in status.metrics:
            value = each.value if each.HasField("value") else None
            yield "load", reading_text(each.name, value, each.target)
        yield "decision", status.reason
    if (step := explained.last_autoscale) is not None:
        yield "last step", f"{age(now - seconds(step.at))} ago, {step.cause}"


def _choice(view: PlacementOptions) -> str:
    return (
        f"{view.choice} (chosen by strategy {view.strategy} from {len(_possible(view))} eligible "
        "cells)"
    )


def miss(cell: CellVerdict) -> str:
    return f"{cell.cell_id} {', '.join(cell.reasons)}"


def filter_view() -> RecordView[FilterCount]:
    """Count the cells that each filter rejects.

    EXCLUDES counts a cell once, under the first filter that rejects it. REJECTS counts it under
    every such filter, and ONLY REASON only if no other filter rejects it.
    """
    return RecordView(
        columns=[
            Column("FILTER", lambda each: each.name),
            Column("EXCLUDES", lambda each: str(each.first)),
            Column("REJECTS", lambda each: str(each.refused), wide=True),
            Column("ONLY REASON", lambda each: str(each.alone)),
            Column("DETAILS", lambda each: each.text),
        ],
        name=lambda each: each.name,
        form=json_form,
    )


def verdict_view() -> RecordView[CellVerdict]:
    return RecordView(
        columns=[
            Column("CELL", lambda each: each.cell_id),
            Column("ZONE", lambda each: each.zone),
            Column("SCORE", lambda each: f"{each.score:.3f}" if each.HasField("score") else ""),
            Column("REASONS", lambda each: ", ".join(each.reasons) or "eligible"),
        ],
        name=lambda each: each.cell_id,
        form=json_form,
    )


def explained_view(now: float) -> RecordView[Explained]:
    """Return a table view with one line per explained row."""
    return RecordView(
        columns=[
            Column("NAME", lambda each: each.name),
            Column("STATE", lambda each: each.state),
            Column("CELL", lambda each: each.cell),
            Column("NEXT", lambda each: when(each.status.deadline, now)),
            Column("REASON", lambda each: each.status.reason),
        ],
        name=lambda each: each.name,
        form=Explained.form,
        nothing="no tasks or instances",
    )
