"""The defaults that earlier releases wrote into omitted fields.

If a document that an earlier release stored is applied again unchanged, neither the BBS nor a plan
treats it as a change.
"""

from collections.abc import Iterable

from google.protobuf.message import Message

from diegod.models.definitions.image_reference import is_same_image
from diegod.models.limits import MINUTE_MS
from diegod.models.validation.defaults import fill_defaults
from diegod.v1.definition_pb2 import CheckDefinition, LrpDefinition, TaskDefinition

START_DEADLINE_MS = 30 * MINUTE_MS
_CHECK = {"interval_ms": 30_000, "failure_threshold": 1}
_STARTUP_CHECK = {"failure_threshold": 1}


def as_completed_now(stored: TaskDefinition, asked: TaskDefinition) -> TaskDefinition:
    """A stored task as it would be if the same document were stored today."""
    made = TaskDefinition()
    made.CopyFrom(stored)
    if made.start_deadline_ms == START_DEADLINE_MS and not asked.start_deadline_ms:
        made.ClearField("start_deadline_ms")
    return made


def is_same_document(stored: LrpDefinition, asked: LrpDefinition) -> bool:
    """Whether both are one document, completed then and now. `asked` is as a person wrote it.

    The number of instances and the autoscaling policy are ignored: they belong to the row.
    """
    then, now = LrpDefinition(), LrpDefinition()
    then.CopyFrom(stored)
    now.CopyFrom(asked)
    _clear_former(then.check_definition, now.check_definition)
    if is_same_image(then.rootfs, now.rootfs):
        now.rootfs = then.rootfs
    for each in (then, now):
        each.ClearField("instances")
        each.ClearField("autoscale")
        fill_defaults(each)
    return then == now


def _clear_former(then: CheckDefinition, now: CheckDefinition) -> None:
    _clear(then.checks, now.checks, _CHECK)
    _clear(then.readiness_checks, now.readiness_checks, _CHECK)
    _clear(then.startup_checks, now.startup_checks, _STARTUP_CHECK)


def _clear(then: Iterable[Message], now: Iterable[Message], former: dict[str, int]) -> None:
    """Take back what was filled in for fields that the document leaves out."""
    for stored, asked in zip(then, now, strict=False):
        for name, value in former.items():
            if getattr(stored, name) == value and not asked.HasField(name):
                stored.ClearField(name)
