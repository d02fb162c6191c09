"""Rejects the fields that the active brain would ignore, because it runs an earlier release."""

from collections.abc import Callable, Mapping

from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.definitions.constraints import needs_format_7
from diegod.models.definitions.features import (
    BACKEND_CHOICE,
    DATABASE_MEMBER_TAG,
    DATABASE_MEMBERS,
    PLACEMENT_PARAMETERS,
    Definition,
)
from diegod.models.errors import Problem
from diegod.models.lifecycle.autoscaling import AUTOSCALING
from diegod.models.lifecycle.dependencies import WAITING_VERSIONS
from diegod.models.lifecycle.standbys import STANDBYS
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.formats import FORMAT_4
from diegod.v1.definition_pb2 import LrpDefinition

#: Path -> its value, and a feature that every brain which supports the field reports.
_FIELDS: dict[str, tuple[Callable[[LrpDefinition], object], str]] = {
    "update.allow_standbys": (lambda lrp: lrp.update.allow_standbys, STANDBYS),
    "crash_policy.on_success": (lambda lrp: lrp.crash_policy.on_success, WAITING_VERSIONS),
    "container.network_of": (lambda lrp: lrp.container.network_of, WAITING_VERSIONS),
    "published_ports": (lambda lrp: lrp.published_ports, WAITING_VERSIONS),
    "autoscale": (lambda lrp: lrp.HasField("autoscale"), AUTOSCALING),
    DATABASE_MEMBER_TAG: (lambda lrp: DATABASE_MEMBER_TAG in lrp.metric_tags, DATABASE_MEMBERS),
}


def check_brain_support(handle: MemberHandle, new: LrpDefinition, before: LrpDefinition) -> None:
    """Raise DomainError if the brain would ignore a new field.

    An LRP that already uses a field can still be updated.
    """
    check_placement_support(handle, new)
    added = {
        path: feature
        for path, (value, feature) in _FIELDS.items()
        if value(new) and not value(before)
    }
    if not added:
        return
    if not handle.has_format(FORMAT_4):
        why = "needs cluster format 4: upgrade every BBS member first"
        raise invalid([Problem(path, why) for path in added])
    require_brain_features(handle, added)


def check_placement_support(handle: MemberHandle, definition: Definition) -> None:
    """Raise DomainError if the brain would ignore a field that it needs to place the workload."""
    needed = {"container.backend": BACKEND_CHOICE} if definition.container.backend else {}
    if needs_format_7(definition.placement):
        needed["placement"] = PLACEMENT_PARAMETERS
    if needed:
        require_brain_features(handle, needed)


def require_brain_features(handle: MemberHandle, added: Mapping[str, str]) -> None:
    """Raise DomainError if the active brain lacks a feature.

    `added` maps each field's path to the feature that it requires.
    """
    with handle.state() as state:
        lock = state.lock(BRAIN_LOCK)
    # After a restore, the BBS itself holds the lock for a moment.
    if lock is None or not lock.owner.startswith("brain/"):
        return
    why = f"is not supported by the active brain, {lock.owner}: upgrade every brain first"
    if ignored := [path for path, feature in added.items() if feature not in lock.brain.features]:
        raise invalid([Problem(path, why) for path in ignored])
