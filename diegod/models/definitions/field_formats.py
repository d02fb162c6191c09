"""Maps the fields of a definition to the cluster format that they need.

A BBS of an earlier format would store a newer field but ignore it. So the BBS, the client and the
planning of spec files all use this table to reject a field that the cluster does not support yet.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from google.protobuf.message import Message

from diegod.models.cluster.oldest_release import OLDEST_FORMAT, OLDEST_RELEASE
from diegod.models.definitions.features import Definition
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition

#: A member of any release reports this format until it has the cluster's state.
_NO_STATE = 1


class NewerFields(NamedTuple):
    cluster_format: int
    fields: str  # the plural subject of an error

    def __str__(self) -> str:
        why = f"{self.fields} need cluster format {self.cluster_format}"
        return f"{why}: upgrade every BBS member first"


# For 0.6 only: these two constants and the rows of `_NEWER`, which its members ignore.
DISCARDED_OUTPUT = NewerFields(8, "values for discard_output")
INFERRED_PORTS = NewerFields(8, "inferred ports")

_NEWER: Mapping[NewerFields, Callable[[Definition], object]] = {
    DISCARDED_OUTPUT: lambda each: each.container.discard_output,
    NewerFields(8, "values for no_locks"): lambda each: any(x.no_locks for x in each.volume_mounts),
    INFERRED_PORTS: lambda e: isinstance(e, LrpDefinition) and any(x.inferred for x in e.ports),
}


def format_problem(cluster_format: int) -> str:
    """Return why this client does not support a cluster of this format, or "" if it does."""
    if not _NO_STATE < cluster_format < OLDEST_FORMAT:
        return ""
    return (
        f"the cluster runs a release before {OLDEST_RELEASE} (format {cluster_format}), which this "
        f"client does not support: upgrade the cluster to {OLDEST_RELEASE} first"
    )


def newer_fields(definition: Message) -> NewerFields | None:
    """Return the highest cluster format that the definition needs, and the fields that need it.

    Return None if every supported cluster applies all of its fields.
    """
    return max(_used(definition), key=lambda each: each.cluster_format, default=None)


def _used(definition: Message) -> Iterator[NewerFields]:
    if isinstance(definition, TaskScheduleDefinition):
        for task in (definition.task, *(step.task for step in definition.steps)):
            yield from _used(task)
    elif isinstance(definition, TaskDefinition | LrpDefinition):
        yield from (newer for newer, is_used in _NEWER.items() if is_used(definition))
