"""Warns if a constraint compares versions, and numbers would select other cells."""

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from google.protobuf.message import Message

from diegod.deploy.caller import Caller
from diegod.models.definitions.constraints import attributes_of, constraints_in, parse_constraint
from diegod.models.errors import DomainError
from diegod.v1.definition_pb2 import (
    LrpDefinition,
    Placement,
    TaskDefinition,
    TaskScheduleDefinition,
)

if TYPE_CHECKING:
    from diegod.client import Client


async def warn_of_version_order(
    caller: Caller, client: "Client", documents: Iterable[Message]
) -> None:
    """The documents must be valid."""
    placements = (each for document in documents for each in _placements(document))
    texts = {x for each in placements for x in constraints_in(each) if {*"<>"} & {*x}}
    with suppress(DomainError):  # the workload is valid either way
        cells = [status.cell for status in await client.cells.list()] if texts else []
        for text in sorted(texts):
            constraint = parse_constraint(text)
            name, operator, values, _ = constraint
            for cell in cells:
                if constraint.differs_as_number(attributes := attributes_of(cell)):
                    verdict = "meets" if constraint.holds(attributes) else "does not meet"
                    caller.warn(
                        f"warning: {text} compares versions, so cell {cell.cell_id} with "
                        f"{attributes[name]} {verdict} it. To compare numbers, write: "
                        f"number({name}) {operator} {values[0]}"
                    )
                    break


def _placements(document: Message) -> list[Placement]:
    if isinstance(document, TaskScheduleDefinition):
        return [document.task.placement, *(step.task.placement for step in document.steps)]
    return [document.placement] if isinstance(document, TaskDefinition | LrpDefinition) else []
