"""Gives a local client a temporary role, and forwards its connections to the server."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

from diegod.database_tools.layout import GUEST_MARK, READER_PREFIX
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import new_password
from diegod.deploy.databases.programs import (
    require_current_tools,
    require_read_only_roles,
    run_in_server,
    running_server,
)
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.forwarding.relay import PortForwarder
from diegod.deploy.forwarding.target import ForwardTarget
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import last_lines
from diegod.v1.record_pb2 import ActualLrp

if TYPE_CHECKING:
    from diegod.client import Client

_CHECK_EVERY_S = 2
_REMOVAL_TIMEOUT_S = 10


class GuestAccess:
    """A role that exists for as long as its `opened` block, also after a restart or a failover."""

    def __init__(
        self, caller: Caller, client: "Client", database: StoredDatabase, *, is_read_only: bool
    ) -> None:
        require_current_tools(database, "db connect")
        if is_read_only:
            require_read_only_roles(database)
        self.port = database.engine.port
        self._client, self._database = client, database
        self.role = (READER_PREFIX if is_read_only else "") + GUEST_MARK + new_password()[-8:]
        self.password = new_password()
        target = ForwardTarget(client, database.name, database.require_lrp().process_guid, None)
        self.forwarder = PortForwarder(caller, client, target, caller.warn)
        self._is_added = asyncio.Event()

    def url(self, address: str) -> str:
        """Return the URL for a local HOST:PORT."""
        return self._database.engine.url_for(address, self.role, self.password)

    @asynccontextmanager
    async def opened(self) -> AsyncIterator[None]:
        holding = asyncio.create_task(self._keep_holding())
        added = asyncio.create_task(self._is_added.wait())
        try:
            await asyncio.wait((holding, added), return_when=asyncio.FIRST_COMPLETED)
            if holding.done():
                holding.result()
            yield
        finally:
            await cancel_all(holding, added)
            with suppress(DomainError, TimeoutError):  # the server then removes it
                async with asyncio.timeout(_REMOVAL_TIMEOUT_S):
                    command = tool_command("roles", "remove", self.role)
                    await run_in_server(self._client, self._database, "remove the role", command)

    async def _keep_holding(self) -> None:
        while True:
            try:
                await self._hold_while_current(await running_server(self._client, self._database))
            except DomainError:
                if not self._is_added.is_set():
                    raise
            await asyncio.sleep(_CHECK_EVERY_S)

    async def _hold_while_current(self, server: ActualLrp) -> None:
        holding = asyncio.create_task(self._hold(server))
        try:
            while not (await asyncio.wait([holding], timeout=_CHECK_EVERY_S))[0]:
                with suppress(DomainError):
                    current = await running_server(self._client, self._database)
                    if current.instance_guid != server.instance_guid:
                        return
            holding.result()
        finally:
            await cancel_all(holding)

    async def _hold(self, server: ActualLrp) -> None:
        errors = bytearray()
        async with self._client.exec(server, tool_command("guests", self.role)) as program:
            await program.write_input(f"{self.password}\n".encode())
            async for reply in program:
                errors += reply.errors
                if reply.output:
                    self._is_added.set()
        why = f"database {self._database.name}: cannot create a temporary role"
        raise DeployError(Reason.FAILED, why, last_lines(errors))
