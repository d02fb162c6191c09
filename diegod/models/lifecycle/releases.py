"""Decides the result of a pending release from its LRPs, for the brain and the BBS."""

from collections.abc import Callable
from enum import Enum, auto
from typing import NamedTuple

from diegod.v1.record_pb2 import AppRollout, DesiredLrp, ProcessRollout, Rollout


class ReleaseState(Enum):
    ROLLING = auto()
    SUCCEEDED = auto()
    FAILED = auto()


class ReleaseResult(NamedTuple):
    state: ReleaseState
    failure: str = ""  # the reason of the LRP whose rollout failed, if there is one


def release_result(rollout: AppRollout, find: Callable[[str], DesiredLrp | None]) -> ReleaseResult:
    """Return the result of a release whose client is lost. `find` returns the LRP with a guid.

    A release fails if its client has not stored all of its LRPs: the cluster writes no definitions.
    """
    results = [_process_result(each, find(each.process_guid)) for each in rollout.processes]
    states = {each.state for each in results}
    is_incomplete = len(results) < max(rollout.process_count, 1)
    if is_incomplete or rollout.is_undoing or ReleaseState.FAILED in states:
        return ReleaseResult(
            ReleaseState.FAILED, next((x.failure for x in results if x.failure), "")
        )
    is_rolling = ReleaseState.ROLLING in states
    return ReleaseResult(ReleaseState.ROLLING if is_rolling else ReleaseState.SUCCEEDED)


def _process_result(process: ProcessRollout, lrp: DesiredLrp | None) -> ReleaseResult:
    """Healthy canaries are a success, as they are for a client. A user promotes them."""
    if lrp is None or lrp.removing:
        return ReleaseResult(ReleaseState.FAILED)
    rollout = lrp.rollout
    if lrp.version < process.version:
        return ReleaseResult(
            ReleaseState.ROLLING if lrp.HasField("waiting") else ReleaseState.FAILED
        )
    # One later version is a restart or an update of this one. Two could hide a rollback.
    if lrp.definition_revision < process.definition_revision or lrp.version > process.version + 1:
        return ReleaseResult(ReleaseState.FAILED, rollout.reason)
    if lrp.stopped or rollout.state in (Rollout.DONE, Rollout.CANARIES):
        return ReleaseResult(ReleaseState.SUCCEEDED)
    if rollout.state == Rollout.PAUSED and rollout.reason:
        return ReleaseResult(ReleaseState.FAILED, rollout.reason)
    return ReleaseResult(ReleaseState.ROLLING)
