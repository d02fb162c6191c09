"""Prints the problems that put an app's or a database's data at risk, if nobody is notified."""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

from diegod.cli.terminal.session import Session
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.errors import DomainError
from diegod.views.problems import problem_line

if TYPE_CHECKING:
    from diegod.client import Client

_SHOWN_MAX = 5
#: How long a finished command waits for the problems.
_WAIT_S = 2.0
_HOW_TO_BE_NOTIFIED = "nobody is notified. To add a recipient: diegod config set alerts.to ADDRESS"


@asynccontextmanager
async def client_for(session: Session, kind: str, *names: str) -> AsyncIterator["Client"]:
    """Yield a client for a command about these apps or databases. `kind` is app or database.

    The problems are read concurrently, so that they do not delay the command.
    """
    async with session.client() as client:
        domain = caller_domain(client)
        subjects = {f"{kind}/{x}" if "/" in x else f"{kind}/{domain}/{x}" for x in names}
        printing = asyncio.create_task(_print_risks(session, client, subjects))
        try:
            yield client
            await asyncio.wait([printing], timeout=_WAIT_S)
        finally:
            printing.cancel()
            await asyncio.wait([printing])


async def _print_risks(session: Session, client: "Client", subjects: Collection[str]) -> None:
    with suppress(DomainError):  # the command reports if the cluster does not respond
        found = [
            each
            for each in (await client.problems(unless_notified=True)).problems
            if each.risks_data and not each.is_of_preview
            if not {each.subject, *each.affected}.isdisjoint(subjects)
        ]
        for each in found[:_SHOWN_MAX]:
            session.warn(f"warning: {problem_line(each)}")
        if found:
            session.warn(f"warning: {_HOW_TO_BE_NOTIFIED}")
