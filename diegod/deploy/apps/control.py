"""Restarts, stops and starts the processes of an app, without a new release."""

import asyncio
from typing import TYPE_CHECKING

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.locking import locked_app
from diegod.deploy.apps.releasing import Deployment
from diegod.deploy.apps.result import report_start_page
from diegod.deploy.apps.rollout import control_lrp, wait_for_lrps
from diegod.deploy.caller import Caller
from diegod.deploy.lookup.apps import find_app, find_process, processes
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.timestamps import seconds
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def restart_app(caller: Caller, client: "Client", name: str, process: str = "") -> None:
    """Replace the instances without downtime. The new ones get the current values of secrets."""
    async with locked_app(caller, client, name, "app restart") as app:
        if lrps := [lrp for lrp in await _selected(app, process) if not lrp.stopped]:
            app.step(f"Restarting release {app.require_release().number} of {name}")
            await _return_to_release(app)
            restarted = [await control_lrp(app, lrp, ControlLrpRequest.RESTART) for lrp in lrps]
            await wait_for_lrps(app, restarted)
            await report_start_page(app, restarted[0])
            return
    why = f"{process or name} is stopped. To start it: {app.command('start')}"
    raise DeployError(Reason.RESOURCE_CONFLICT, why)


async def stop_app(caller: Caller, client: "Client", name: str, process: str = "") -> None:
    """Stop the instances. Their numbers, the routes and the releases are retained."""
    async with locked_app(caller, client, name, "app stop", serves=False) as app:
        lrps = await _selected(app, process)
        app.step(f"Stopping {name}")
        stopped = [await control_lrp(app, lrp, ControlLrpRequest.STOP) for lrp in lrps]
        await asyncio.gather(*(wait_until_gone(caller, client, x, removed=False) for x in stopped))
        app.detail(f"To start it again: {app.command('start')}")


async def start_app(caller: Caller, client: "Client", name: str, process: str = "") -> None:
    async with locked_app(caller, client, name, "app start", serves=False) as app:
        lrps, release = await _selected(app, process), app.require_release()
        app.step(f"Starting release {release.number} of {name}")
        if await _return_to_release(app):
            lrps = await _selected(app, process)
        names = {each.name for each in release.config.secrets}
        secrets = await client.secrets.list(domain=app.domain) if names else []
        changed_at = max((seconds(x.since) for x in secrets if x.name in names), default=0.0)
        started = []
        for lrp in lrps:
            row = await control_lrp(app, lrp, ControlLrpRequest.START)
            # An LRP retains the values that its secrets had at its last rollout.
            if lrp.stopped and changed_at > seconds(lrp.rollout.began_at):
                row = await control_lrp(app, lrp, ControlLrpRequest.RESTART)
            started.append(row)
        try:
            await wait_for_lrps(app, started)
        except DeployError as error:
            if error.reason is not Reason.FAILED or release.number == 1:
                raise
            fix = f"To restore the previous release: {app.command('rollback')}"
            why = f"{error.message.removesuffix('.')}. {fix}"
            raise DeployError(error.reason, why, error.details) from None
        await report_start_page(app, next(iter(started), None))


async def _return_to_release(app: LockedApp) -> bool:
    """Roll the current release out again if a process type runs another one."""
    if is_needed := bool((await find_app(app.client, app.name)).app.other_releases):
        await Deployment(app, app.require_release(), app.config).roll_out()
        app.is_changing = False
    return is_needed


async def _selected(app: LockedApp, process: str) -> list[DesiredLrp]:
    app.require_release()
    found = await find_app(app.client, app.name)
    return [find_process(found, process)] if process else list(processes(found.lrps).values())
