"""Locks an app for a command, and reports what serves if the command fails or is interrupted."""

import asyncio
import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.releasing import settle_abandoned
from diegod.deploy.lookup.apps import find_app
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.hints.printable import one_line

if TYPE_CHECKING:
    from diegod.client import Client


@asynccontextmanager
async def locked_app(
    session: Session, client: "Client", name: str, purpose: str, *, create: bool = False
) -> AsyncIterator[LockedApp]:
    """Wait for the lock, and hold it. `purpose` is the command, such as "push"."""
    if not create:
        await find_app(client, name)  # for the hints of its error
    cause = f"diegod {purpose}"
    holders: list[str] = []

    def report_holder(message: str) -> None:
        holders.append(message)
        session.say(f"waiting: {one_line(message)}")

    locked = client.apps.locked(
        name,
        domain=caller_domain(client),
        purpose=purpose,
        create=create,
        on_wait=report_holder,
        cause=cause,
    )
    with _cancelled_by_sigterm():
        async with locked as lock:
            client = session.patient(client)
            app = LockedApp(session, client, lock, cause, lock.current_release, bool(holders))
            with _serving_release_reported(app):
                await settle_abandoned(app)
                yield app


@contextmanager
def _serving_release_reported(app: LockedApp) -> Iterator[None]:
    try:
        yield
    except asyncio.CancelledError:
        app.session.say(f"interrupted. {_serving(app)}")
        raise
    except CliError as error:
        if error.status == USAGE or not (app.current or app.is_changing):
            raise
        message = f"{error.message.removesuffix('.')}. {_serving(app)}"
        raise CliError(message, error.status, error.details) from error


def _serving(app: LockedApp) -> str:
    if app.is_changing:
        return f"The rollout is incomplete. Check it with: {app.command('show')}"
    if app.current is None:
        return "Nothing was deployed"
    return f"Release {app.current.number} of {app.name} continues to serve"


@contextmanager
def _cancelled_by_sigterm() -> Iterator[None]:
    """CI systems cancel a job with SIGTERM, which needs the same cleanup as Ctrl-C."""
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    is_terminated = False

    def terminate() -> None:
        nonlocal is_terminated
        if task is not None and not task.cancelling():
            is_terminated = task.cancel()

    unsupported = (NotImplementedError, RuntimeError, ValueError)  # Windows, or another thread
    with suppress(*unsupported):
        loop.add_signal_handler(signal.SIGTERM, terminate)
    try:
        yield
    except asyncio.CancelledError:
        if not is_terminated:
            raise
        raise CliError("terminated by SIGTERM", 128 + signal.SIGTERM) from None
    finally:
        with suppress(*unsupported):
            loop.remove_signal_handler(signal.SIGTERM)
