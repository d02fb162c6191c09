"""Updates all LRPs of an app. If one fails or the user interrupts, all of them are restored."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy

from diegod.deploy.apps.crash_logs import crash_excerpt
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.progress import ReleaseProgress
from diegod.deploy.checks.route_warnings import warn_about_routes
from diegod.deploy.errors import DeployError
from diegod.deploy.events import WorkloadReady
from diegod.deploy.texts import instance_ref
from diegod.deploy.waiting.lrps import follow_rollout
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.models.network.workload_names import name_of
from diegod.models.validation.field_rules import shortened
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp

_LOG_LINES = 300
_EXCEPTION_CHARS_MAX = 200
_LOG_TIMEOUT_S = 10.0


async def roll_out(
    app: LockedApp, definitions: Sequence[LrpDefinition], before: Mapping[str, DesiredLrp]
) -> None:
    """`before`: the app's LRPs by name. Those without a definition are removed at the end."""
    app.is_changing = True
    attempted: list[str] = []
    try:
        stored = []
        for each in definitions:
            attempted.append(name_of(each))
            stored.append(await store_lrp(app, each))
            await warn_about_routes(app.caller, app.client, before.get(name_of(each)), stored[-1])
        await wait_for_lrps(app, stored)
    except (DomainError, asyncio.CancelledError):
        await _restore(app, attempted, before)
        raise
    for name in sorted(before.keys() - attempted):
        app.detail(f"removing {name}, which is not in this release")
        await _remove(app, before[name])


async def store_lrp(app: LockedApp, definition: LrpDefinition) -> DesiredLrp:
    reply = await app.client.lrps.desire(
        definition, cause=app.cause, by_name=True, app_lock_token=app.lock.token
    )
    return reply.desired_lrp


async def wait_for_lrps(app: LockedApp, lrps: Sequence[DesiredLrp]) -> None:
    """Raise DeployError as soon as one of them fails."""
    async with pulls_reported(app.caller, app.client, [each.definition.rootfs for each in lrps]):
        waits = [asyncio.create_task(_wait(app, each)) for each in lrps]
        try:
            await asyncio.gather(*waits)
        finally:
            for each in waits:
                each.cancel()
            await asyncio.gather(*waits, return_exceptions=True)


async def _wait(app: LockedApp, lrp: DesiredLrp) -> None:
    now = app.caller.clock.monotonic()
    progress = ReleaseProgress(lrp, now, awaited_revision=lrp.waiting.definition_revision)
    try:
        result = await follow_rollout(app.caller, app.client, progress)
    except DeployError as error:
        exception, log = await _crash_log(app, progress.failed_instances())
        cause = shortened(one_line(exception), _EXCEPTION_CHARS_MAX)
        # The last lines of output are often those of the server's shutdown.
        summary = error.message.partition("; last output")[0]
        message = f"{summary}. Its log has: {cause}" if cause else error.message
        raise DeployError(error.reason, message, log) from None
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
    """Never raises an expected error, which would hide the cause of the failure."""
    app.step("Undoing the rollout")
    try:
        restored = []
        for name, lrp in (await app.lrps()).items():
            if name in names and name in before:
                restored.append(await _restore_lrp(app, lrp, before[name]))
            elif name in names:
                await _remove(app, lrp)
        await wait_for_lrps(app, restored)
    except DomainError as error:
        app.detail(f"warning: {error.message}")
    else:
        app.is_changing = False


async def _restore_lrp(app: LockedApp, lrp: DesiredLrp, old: DesiredLrp) -> DesiredLrp:
    """Only a rollback retains the old instances. The definition then restores their number."""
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


async def _remove(app: LockedApp, lrp: DesiredLrp) -> None:
    await app.client.lrps.remove(lrp.process_guid, app.cause, app_lock_token=app.lock.token)
