"""Finishes the release of a lost client, if a command locks the app before the brain does that."""

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.releasing import REASON_CHARS_MAX
from diegod.deploy.apps.rollout import wait_for_lrps
from diegod.models.deploy_errors import DeployError
from diegod.models.lifecycle.releases import ReleaseState, release_result
from diegod.v1.app_pb2 import Release

_LOST = "its client was lost"


async def settle_abandoned(app: LockedApp, *, undo: bool) -> None:
    """Complete the rollout, or return to the current release. `undo`: do not try to complete it."""
    app.undone_release = app.lock.app.undone_release
    if (release := app.lock.abandoned_release) is not None:
        undo = undo and not app.switches_database(release)
        reason = f"{_LOST}, and it was rolled back" if undo else await _await_rollout(app, release)
        await app.lock.finish_release(release.number, failure_reason=reason[:REASON_CHARS_MAX])
        app.current, app.undone_release = (app.current, release.number) if reason else (release, 0)
        app.is_changing = False
    if app.undone_release:
        app.caller.note(f"note: release {app.undone_release} was undone after {_LOST}")


async def _await_rollout(app: LockedApp, release: Release) -> str:
    """Return why the release has failed, or "". The BBS then undoes or completes it."""
    rollout = app.lock.app.rollout
    lrps = {each.process_guid: each for each in (await app.lrps()).values()}
    state, failure = release_result(rollout, lrps.get)
    if state is ReleaseState.FAILED:
        return failure or _LOST
    app.step(f"Resuming release {release.number}, whose client was lost")
    try:
        await wait_for_lrps(app, [lrps[each.process_guid] for each in rollout.processes])
    except DeployError as error:
        app.detail(error.message)
        return error.message
    return ""
