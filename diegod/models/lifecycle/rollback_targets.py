"""Selects the version that an LRP rolls back to. The BBS and its clients share these rules."""

from collections.abc import Callable, Sequence

from diegod.v1.record_pb2 import DesiredLrp, LrpVersion, Rollout


def origins(past: Sequence[LrpVersion]) -> dict[int, int]:
    """Map each version to the one that introduced its definition. `past` is oldest first.

    A restart and a rollback have the origin of the version that they copy.
    """
    found: dict[int, int] = {}
    for each in past:
        found[each.version] = found.get(each.copy_of, each.copy_of or each.version)
    return found


def earlier_definitions(
    past: Sequence[LrpVersion], definition_of: Callable[[LrpVersion], object]
) -> list[LrpVersion]:
    """Return the versions with another definition than the last one. Both lists are oldest first.

    The origins also identify a restart whose routes were changed later.
    """
    origin, present = origins(past), definition_of(past[-1])
    others = (each for each in past if origin[each.version] != origin[past[-1].version])
    return [each for each in others if definition_of(each) != present]


def default_target(
    desired: DesiredLrp, past: Sequence[LrpVersion], definition_of: Callable[[LrpVersion], object]
) -> LrpVersion | None:
    """Return the last stable version with another definition. `past` is oldest first.

    If canaries wait for their promotion, the rollback only aborts them, also those of a restart.
    """
    if desired.rollout.state == Rollout.CANARIES:
        others = other_revisions(desired, past)
    else:
        others = earlier_definitions(past, definition_of)
    return last_stable(others)


def other_revisions(desired: DesiredLrp, past: Sequence[LrpVersion]) -> list[LrpVersion]:
    """Return the versions to which a rollback would replace the instances."""
    return [each for each in past if each.definition_revision != desired.definition_revision]


def last_stable(versions: Sequence[LrpVersion]) -> LrpVersion | None:
    return next((each for each in reversed(versions) if each.outcome == LrpVersion.STABLE), None)


def no_target_text(desired: DesiredLrp, past: Sequence[LrpVersion]) -> str:
    """Return the error for an LRP without a default target. It follows the LRP's name."""
    others = ", ".join(str(each.version) for each in other_revisions(desired, past))
    way_out = f". Choose a version with --to: {others}" if others else ""
    return f"has no earlier stable version with a different definition to roll back to{way_out}"
