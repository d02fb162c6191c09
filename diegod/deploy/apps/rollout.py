"""Updates all LRPs of an app. If one fails or the user interrupts, all of them are restored."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy

from diegod.deploy.apps.crash_logs import crash_excerpt
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.progress import ReleaseProgress
from diegod.deploy.apps.sampling import sample_app
from diegod.deploy.checks.route_warnings import warn_about_routes
from diegod.deploy.events import WorkloadReady
from diegod.deploy.lookup.apps import process_type
from diegod.deploy.waiting.lrps import follow_rollout
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.lifecycle.retirement import writes_volume
from diegod.models.network.workload_names import name_of
from diegod.models.validation.field_rules import shortened
from diegod.specs.apps.config import process_of
from diegod.status.workload_texts import instance_ref
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp

_LOG_LINES = 300
_EXCEPTION_CHARS_MAX = 200
_LOG_TIMEOUT_S = 10.0
_SAMPLE_PAUSES_S = (0.0, 1.0, 3.0)
_MUST_WORK_HINT = (
    "The start page of the previous release works, so a new instance must also respond below 500. "
    "To check another page, push with --check-path. For a maintenance page, use --allow-5xx"
)


async def roll_out(
    app: LockedApp,
    definitions: Sequence[LrpDefinition],
    before: Mapping[str, DesiredLrp],
    *,
    must_work: bool,
    is_lasting: bool,
) -> None:
    """Roll out the definitions.

    `before` has the app's LRPs by name. Those without a definition are removed at the end. With
    `must_work`, the start page must respond with a status below 500. With `is_lasting`, the cluster
    continues the rollout after an interruption.
    """
    if app.current is None and app.lock.draft_release and app.lock.draft_release.image:
        for lrp in (each for each in before.values() if each.stopped):  # of a failed first push
            await remove_lrp(app, lrp)
        before = {name: lrp for name, lrp in before.items() if not lrp.stopped}
    app.is_changing = True
    attempted: list[str] = []
    stored: list[DesiredLrp] = []
    try:
        for each in definitions:
            attempted.append(name_of(each))
            stored.append(await store_lrp(app, each))
            await warn_about_routes(app.caller, app.client, None, stored[-1])
        web, new = before.get(app.name), stored[0]
        is_replaced = web and name_of(new) == app.name and new.version > web.version
        if is_replaced and writes_volume(new) and new.instances == 1 and not new.stopped:
            app.detail("note: the old instance stops first, and requests wait for the new one")
        await wait_for_lrps(app, stored, before=before, must_work=must_work)
        if must_work:
            await _check_start_page(app, stored[0])
    except (DomainError, asyncio.CancelledError) as error:
        if is_lasting and len(stored) == len(definitions) and not isinstance(error, DomainError):
            app.detail("The cluster continues the rollout, because it switches to another database")
        else:
            await _restore(app, attempted, before)
        raise
    for name in sorted(before.keys() - attempted):
        app.detail(f"removing {name}, which is not in this release")
        # The BBS removes a process type when it records the release, so that both happen or none.
        if not (
            app.lock.app.HasField("rollout") and process_of(app.config, process_type(before[name]))
        ):
            await remove_lrp(app, before[name])


async def store_lrp(app: LockedApp, definition: LrpDefinition) -> DesiredLrp:
    reply = await app.client.lrps.desire(
        definition, cause=app.cause, by_name=True, app_lock_token=app.lock.token
    )
    return reply.desired_lrp


async def control_lrp(
    app: LockedApp, lrp: DesiredLrp, verb: "ControlLrpRequest.Verb.ValueType"
) -> DesiredLrp:
    await app.client.lrps.control(
        lrp.process_guid, verb, cause=app.cause, app_lock_token=app.lock.token
    )
    return (await app.client.lrps.get(lrp.process_guid)).desired_lrp


async def wait_for_lrps(
    app: LockedApp,
    lrps: Sequence[DesiredLrp],
    *,
    before: Mapping[str, DesiredLrp] | None = None,
    must_work: bool = False,
) -> None:
    """Raise DeployError as soon as one of them fails."""
    async with pulls_reported(app.caller, app.client, [each.definition.rootfs for each in lrps]):
        waits = [
            asyncio.create_task(
                _wait(app, each, (before or {}).get(name_of(each), each), must_work)
            )
            for each in lrps
        ]
        try:
            await asyncio.gather(*waits)
        finally:
            for each in waits:
                each.cancel()
            await asyncio.gather(*waits, return_exceptions=True)


async def _check_start_page(app: LockedApp, web: DesiredLrp) -> None:
    """Raise DeployError if the start page fails.

    The cells check only one page, and follow no redirect.
    """
    for pause_s in _SAMPLE_PAUSES_S:
        await asyncio.sleep(pause_s)
        if (sample := await sample_app(app.client, web)) is None or sample.works:
            return
        instance, status = sample.instance, sample.status
    _, log = await _crash_log(app, [instance])
    raise DeployError(Reason.FAILED, f"{app.name} responds with {status}. {_MUST_WORK_HINT}", log)


async def _wait(app: LockedApp, lrp: DesiredLrp, old: DesiredLrp, must_work: bool) -> None:
    now = app.caller.clock.monotonic()
    progress = ReleaseProgress(
        lrp, now, awaited_revision=lrp.waiting.definition_revision, cli=app.caller.cli
    )
    if must_work and name_of(lrp) == app.name:
        progress.start_timeout_s = lrp.definition.start_timeout_ms / 1000
    if not old.ports:  # with a port, the stop signal follows a wait of unknown length
        progress.stop_timeout_s = old.definition.stop_timeout_ms / 1000
    try:
        result = await follow_rollout(app.caller, app.client, progress)
    except DeployError as error:
        exception, log = await _crash_log(app, progress.failed_instances())
        cause = shortened(one_line(exception), _EXCEPTION_CHARS_MAX)
        # The last lines of output are often those of the server's shutdown.
        summary = progress.crash_summary() or error.message
        message = f"{summary}. Its log has: {cause}" if cause else error.message
        if progress.timed_out is not None:
            message = f"{message.removesuffix('.')}. {_MUST_WORK_HINT}"
        raise DeployError(error.reason, message, log) from None
    for row in progress.killed:
        app.caller.warn(
            f"warning: the old {instance_ref(row)} was killed, because it did not exit within "
            f"{progress.stop_timeout_s:g} s. To let it finish its job, raise `stop-timeout` of "
            "this process type in manifest.yml"
        )
    hint = f". To start it: {app.command('start')}" if progress.desired.stopped else ""
    app.caller.report(WorkloadReady(f"{one_line(result.message)}{hint}", name_of(lrp)))


async def _crash_log(app: LockedApp, instances: Iterable[ActualLrp]) -> tuple[str, list[str]]:
    """Return the exception and an excerpt of the first log that has output."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_LOG_TIMEOUT_S):
            for row in instances:
                with suppress(DomainError):
                    if text := await app.client.logs(row, tail_lines=_LOG_LINES).text():
                        exception, lines = crash_excerpt(text.splitlines())
                        return exception, [f"{instance_ref(row)} | {line}" for line in lines]
    return "", []


async def _restore(app: LockedApp, names: Sequence[str], before: Mapping[str, DesiredLrp]) -> None:
    """Restore the LRPs. Expected errors are not raised, as they would hide the original one."""
    app.step("Undoing the rollout")
    try:
        restored = []
        for name, lrp in (await app.lrps()).items():
            if name in names and name in before:
                restored.append(await _restore_lrp(app, lrp, before[name]))
            elif name in names and app.current is None:
                await control_lrp(app, lrp, ControlLrpRequest.STOP)  # its logs remain available
            elif name in names:
                await remove_lrp(app, lrp)
        await wait_for_lrps(app, restored)
    except DomainError as error:
        app.detail(f"warning: {error.message}")
    else:
        app.is_changing = False


async def _restore_lrp(app: LockedApp, lrp: DesiredLrp, old: DesiredLrp) -> DesiredLrp:
    """Roll back an LRP, and then restore its number of instances from the old definition.

    Only a rollback retains the old instances.
    """
    if lrp.definition_revision != old.definition_revision:
        await app.client.lrps.control(
            lrp.process_guid,
            ControlLrpRequest.ROLLBACK,
            to_version=old.version,
            cause=app.cause,
            app_lock_token=app.lock.token,
        )
    definition = deepcopy(old.definition)
    definition.instances = old.instances
    return await store_lrp(app, definition)


async def remove_lrp(app: LockedApp, lrp: DesiredLrp) -> None:
    await app.client.lrps.remove(lrp.process_guid, app.cause, app_lock_token=app.lock.token)
