"""Reports what blocks a database's sessions while a command waits for a migration."""

import asyncio
from collections.abc import AsyncIterator, Collection, Iterator
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.records import StoredDatabase, list_databases
from diegod.deploy.databases.sessions import (
    root_blockers,
    session_text,
    termination_hint,
    wait_texts,
)
from diegod.deploy.databases.summary import summary_of
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.models.errors import DomainError

if TYPE_CHECKING:
    from diegod.client import Client

_CHECK_EVERY_S = 5.0


@asynccontextmanager
async def lock_waits_reported(
    caller: Caller, client: "Client", domain: str, names: Collection[str]
) -> AsyncIterator[None]:
    """Report each blocker in these databases once. It uses their reports, so it has no queries."""

    async def keep_reporting() -> None:
        reported: set[tuple[str, int]] = set()
        while names:
            await asyncio.sleep(_CHECK_EVERY_S)
            with suppress(DomainError):  # the caller's own wait reports a lasting error
                for database in await list_databases(client, domain, with_reports=True):
                    for pid, text in _blockers(database) if database.name in names else ():
                        if (database.name, pid) not in reported:
                            reported.add((database.name, pid))
                            caller.warn(text)

    reporting = asyncio.create_task(keep_reporting())
    try:
        yield
    finally:
        await cancel_all(reporting)


def _blockers(database: StoredDatabase) -> Iterator[tuple[int, str]]:
    sessions = summary_of(database).sessions or ()
    for each in root_blockers(sessions):
        lines = (
            f"warning: in database {database.name}, {session_text(each)} blocks others",
            *wait_texts(sessions),
            f"For details: {database.command('db show')}",
            termination_hint(database.command("db shell"), each),
        )
        yield each.pid, "\n  ".join(filter(None, lines))
