"""Locks an app for a command, and reports what serves if the command fails or is interrupted."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext
from typing import TYPE_CHECKING

from diegod.deploy.apps.abandoned import settle_abandoned
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import supported_format
from diegod.deploy.checks.unsaved_data import report_unsaved_data
from diegod.deploy.lookup.apps import find_app
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.specs.apps.definitions import has_own_image

if TYPE_CHECKING:
    from diegod.client import Client


@asynccontextmanager
async def locked_app(
    caller: Caller,
    client: "Client",
    name: str,
    purpose: str,
    *,
    create: bool = False,
    serves: bool = True,
    undo: bool = False,
) -> AsyncIterator[LockedApp]:
    """Wait for the lock, and hold it. `purpose` is the command, such as "push".

    `serves`: the current release continues to serve if the command fails. `undo`: the rollout of a
    lost client is undone, instead of awaited.
    """
    await supported_format(client)
    if not create:
        await find_app(client, name)  # for the hints of its error
    cause = f"diegod {purpose}"
    holders: list[str] = []

    def report_holder(message: str) -> None:
        holders.append(message)
        caller.note(f"waiting: {one_line(message)}")

    locked = client.apps.locked(
        name,
        domain=caller_domain(client),
        purpose=purpose,
        create=create,
        on_wait=report_holder,
        cause=cause,
    )
    async with locked as lock:
        client = caller.patient(client)
        app = LockedApp(caller, client, lock, cause, lock.current_release, bool(holders))
        with _serving_release_reported(app) if serves else nullcontext():
            await settle_abandoned(app, undo=undo)
            if app.current is not None and has_own_image(app.current):  # it can have a VOLUME
                await report_unsaved_data(caller, client, (await app.lrps()).values())
            yield app


@contextmanager
def _serving_release_reported(app: LockedApp) -> Iterator[None]:
    try:
        yield
    except asyncio.CancelledError:
        app.caller.note(f"interrupted. {_serving(app)}")
        raise
    except DeployError as error:
        has_failed_release = app.lock.app.lock.release
        if error.reason == Reason.INVALID_REQUEST or not (
            app.current or app.is_changing or has_failed_release
        ):
            raise
        message = f"{error.message.removesuffix('.')}. {_serving(app)}"
        raise DeployError(error.reason, message, error.details) from error


def _serving(app: LockedApp) -> str:
    if app.is_changing:
        return f"The rollout is incomplete. Check it with: {app.command('show')}"
    if app.current is None and app.lock.app.lock.release:
        return (
            "Nothing was deployed. The next push reuses the flags of this one. To inspect the "
            f"image: {app.command('run')} -- sh"
        )
    if app.current is None:
        return "Nothing was deployed"
    return f"Release {app.current.number} of {app.name} continues to serve"
