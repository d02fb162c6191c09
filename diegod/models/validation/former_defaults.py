"""The defaults that earlier releases wrote into omitted fields.

A user may apply an unchanged definition again after an upgrade. With this module, neither the BBS
nor the plan of a spec file mistakes the changed defaults for a change of the definition.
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


def with_current_defaults(stored: TaskDefinition, requested: TaskDefinition) -> TaskDefinition:
    """Return a copy of the stored task, without a former default that `requested` does not set."""
    result = TaskDefinition()
    result.CopyFrom(stored)
    if result.start_deadline_ms == START_DEADLINE_MS and not requested.start_deadline_ms:
        result.ClearField("start_deadline_ms")
    return result


def is_same_document(stored: LrpDefinition, requested: LrpDefinition) -> bool:
    """Return whether `stored` and `requested` are the same definition, apart from changed defaults.

    `requested` is the definition as the user wrote it. The instance count and the autoscaling
    policy are ignored, because they belong to the `DesiredLrp` record.
    """
    old, new = LrpDefinition(), LrpDefinition()
    old.CopyFrom(stored)
    new.CopyFrom(requested)
    _clear_former(old.check_definition, new.check_definition)
    if is_same_image(old.rootfs, new.rootfs):
        new.rootfs = old.rootfs
    for each in (old, new):
        each.ClearField("instances")
        each.ClearField("autoscale")
        fill_defaults(each)
    return old == new


def _clear_former(old: CheckDefinition, new: CheckDefinition) -> None:
    _clear(old.checks, new.checks, _CHECK)
    _clear(old.readiness_checks, new.readiness_checks, _CHECK)
    _clear(old.startup_checks, new.startup_checks, _STARTUP_CHECK)


def _clear(old: Iterable[Message], new: Iterable[Message], former: dict[str, int]) -> None:
    """Clear each field in `old` that has its former default and is not set in `new`."""
    for stored, requested in zip(old, new, strict=False):
        for name, value in former.items():
            if getattr(stored, name) == value and not requested.HasField(name):
                stored.ClearField(name)
