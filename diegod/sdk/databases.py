"""The SDK's methods for databases. Each does what its `diegod db` command does."""

import asyncio
import os
from collections.abc import Collection, Mapping
from contextlib import AsyncExitStack
from datetime import datetime, timedelta
from pathlib import Path
from typing import BinaryIO, TypedDict, Unpack

from diegod.database_tools.layout import CONSOLE_USER
from diegod.deploy.apps.database_bindings import BindOptions
from diegod.deploy.bindings.moving import move_bindings
from diegod.deploy.bindings.targets import bind_database, unbind_database
from diegod.deploy.databases.connections import GuestAccess
from diegod.deploy.databases.exporting import export_dump
from diegod.deploy.databases.importing import ImportResult, import_dump
from diegod.deploy.databases.inspection import list_summaries, show_database
from diegod.deploy.databases.operations import (
    DatabaseOptions,
    create_database,
    remove_database,
    restore_database,
    rotate_passwords,
    undelete_database,
    update_database,
)
from diegod.deploy.databases.programs import running_server
from diegod.deploy.databases.records import find_database
from diegod.deploy.databases.recovery import recover_database
from diegod.deploy.databases.summary import DatabaseSummary
from diegod.deploy.lookup.workloads import caller_domain
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.sdk.connection import ProgramCaller
from diegod.sdk.definitions import megabytes, restore_moment
from diegod.sdk.deployments import File
from diegod.sdk.errors import CommandFailedError
from diegod.sdk.forwards import AsyncForward
from diegod.sdk.opening import opening
from diegod.sdk.results import CommandResult, OutputCollector
from diegod.sdk.sandbox import feed_input
from diegod.v1.backup_pb2 import BackupDestination

_ERROR_CHARS = 500


class DatabaseSettings(TypedDict, total=False):
    memory: int | str
    size: int | str  # of the volume
    repository: BackupDestination  # S3 or SFTP, or the address "local"
    settings: Mapping[str, str | int | float]  # of the server. "" restores a default
    extensions: Collection[str]  # for the superuser to create


class DatabaseMethods:
    """The methods for databases. Each raises `DomainError` on failure.

    The cluster finishes an operation even if its call is cancelled. With an `expected_revision`
    from a `DatabaseSummary`, a call fails with RESOURCE_CONFLICT if the database has changed since.
    """

    _caller: ProgramCaller

    async def db_create(
        self,
        name: str,
        *,
        engine: str = "",
        cell: str = "",
        replicas: int = 0,
        expected_revision: int = 0,
        **settings: Unpack[DatabaseSettings],
    ) -> DatabaseSummary:
        """Create a database unless it exists. `engine` is "postgres", or another plugin's name."""
        options = _options(engine, cell, replicas, expected_revision, **settings)
        await create_database(self._caller, self._caller.connected, name, options)
        return await show_database(self._caller.connected, name)

    async def db_list(self) -> list[DatabaseSummary]:
        """Return the databases of the connection's domain."""
        client = self._caller.connected
        return await list_summaries(client, caller_domain(client))

    async def db_show(self, name: str) -> DatabaseSummary:
        """Return a database's state, and what could be restored. Operators also get queries."""
        return await show_database(self._caller.connected, name, with_queries=True)

    async def db_bind(
        self,
        name: str,
        app: str,
        *,
        variable: str = "",
        scheme: str = "",
        replace: bool = False,
        read_only: bool = False,
    ) -> None:
        """Give an app, a service or "task:NAME" a role and a URL.

        `replace` allows a variable in use. `scheme` is that of the URL, such as "postgres".
        """
        options = BindOptions(
            variable=variable, scheme=scheme, replace=replace, is_read_only=read_only
        )
        with self._caller.deploying() as caller:
            await bind_database(caller, caller.connected, name, app, options)

    async def db_move_bindings(self, old_name: str, new_name: str) -> list[str]:
        """Move all bindings to another database. Return the names of their workloads."""
        with self._caller.deploying() as caller:
            return await move_bindings(caller, caller.connected, old_name, new_name, BindOptions())

    async def db_unbind(self, name: str, app: str) -> None:
        """Remove the URL from an app or another workload, and disable its role."""
        await unbind_database(self._caller, self._caller.connected, name, app)

    async def db_rotate(self, name: str, only: str = "", *, expected_revision: int = 0) -> None:
        """Replace all passwords, or only those of one workload, and end the old sessions."""
        client = self._caller.connected
        await rotate_passwords(
            self._caller, client, name, only, expected_revision=expected_revision
        )

    @opening
    async def db_connect(self, name: str, *, read_only: bool = False) -> AsyncForward:
        """Forward a local port to a database. The `url` has a role that exists until `close`."""
        caller = self._caller
        database = await find_database(caller.connected, name)
        access = GuestAccess(caller, caller.connected, database, is_read_only=read_only)
        async with AsyncExitStack() as role:
            await role.enter_async_context(access.opened())
            forward = AsyncForward(caller, access.forwarder, access.port, 0, role)
        forward.url = access.url(f"{forward.host}:{forward.port}")
        return forward

    async def db_shell(
        self, name: str, *arguments: str, stdin: bytes | str | BinaryIO = b"", check: bool = False
    ) -> CommandResult:
        """Run the engine's client, such as psql, with these arguments."""
        client, output = self._caller.connected, OutputCollector()
        database = await find_database(client, name)
        server = await running_server(client, database)
        command = [*database.engine.console, *arguments]
        async with client.exec(server, command, user=CONSOLE_USER) as program:
            feeding = asyncio.create_task(feed_input(program, stdin))
            try:
                async for reply in program:
                    output.add(reply.errors or reply.output, is_error=bool(reply.errors))
                if feeding.done():
                    feeding.result()  # its input could not be read
            finally:
                await cancel_all(feeding)
        assert program.end is not None
        output.add(program.end.failure.encode(), is_error=True)
        result = output.result(program.end.exit_status, "")
        if check and result.exit_status:
            why = f"the client of {name} exited with status {result.exit_status}"
            raise CommandFailedError(f"{why}: {result.stderr[-_ERROR_CHARS:].strip()}", result)
        return result

    async def db_import(
        self,
        name: str,
        dump: File | BinaryIO,
        *,
        new_name: str = "",
        only: str = "",
        row_security: str = "",
    ) -> ImportResult:
        """Import a dump into a database without tables, or into the new database `new_name`.

        `row_security` is "enforce", "enforce:ROLE,ROLE" or "bypass", for a dump with policies.
        """
        caller, source = self._caller, _path_or_stream(dump)
        return await import_dump(
            caller,
            caller.connected,
            name,
            source,
            new_name=new_name,
            only=only,
            row_security=row_security,
        )

    async def db_export(self, name: str, dump: File | BinaryIO) -> None:
        """Write a dump to a new file, or to a stream. Several databases become a tar archive."""
        await export_dump(self._caller, self._caller.connected, name, _path_or_stream(dump))

    async def db_restore(
        self,
        name: str,
        new_name: str,
        *,
        to: datetime | timedelta | None = None,
        cell: str = "",
        replacement: bool = False,
        **settings: Unpack[DatabaseSettings],
    ) -> DatabaseSummary:
        """Restore to a point in time, as a new database.

        The target is a time, a duration before now, or by default the present state. Engines other
        than PostgreSQL use the newest earlier backup, whose moment is the result's
        `last_operation.restored_at`. A `replacement` gets the replicas of the source, and a new
        archive in its repository.
        """
        caller, options = self._caller, _options("", cell, 0, 0, **settings)
        to = restore_moment(to, caller.clock.wall())
        await restore_database(
            caller, caller.connected, name, new_name, to, options, is_replacement=replacement
        )
        return await show_database(caller.connected, new_name)

    async def db_update(
        self,
        name: str,
        *,
        replicas: int = 0,
        expected_revision: int = 0,
        **settings: Unpack[DatabaseSettings],
    ) -> DatabaseSummary:
        """Change the settings. Without any, install the newest minor version."""
        options = _options("", "", replicas, expected_revision, **settings)
        await update_database(self._caller, self._caller.connected, name, options)
        return await show_database(self._caller.connected, name)

    async def db_recover(self, name: str, *, expected_revision: int = 0) -> DatabaseSummary:
        """Replace the data of a permanently lost machine, or else cancel a stuck operation.

        A single server gets its newest backup, and loses all later writes.
        """
        client = self._caller.connected
        await recover_database(self._caller, client, name, expected_revision=expected_revision)
        return await show_database(client, name)

    async def db_remove(
        self, name: str, *, delete_data: bool = False, expected_revision: int = 0
    ) -> None:
        """Remove a database that has no bound apps. Its data remains by default.

        With `delete_data`, `db_undelete` can bring it back for a week.
        """
        caller = self._caller
        await remove_database(
            caller,
            caller.connected,
            name,
            delete_data=delete_data,
            expected_revision=expected_revision,
        )

    async def db_undelete(
        self, name: str, *, new_name: str = "", deleted_id: int = 0
    ) -> DatabaseSummary:
        """Bring back a database that was removed with its data in the last week, and start it."""
        caller, client = self._caller, self._caller.connected
        await undelete_database(caller, client, name, new_name=new_name, deleted_id=deleted_id)
        return await show_database(client, new_name or name)


def _options(
    engine: str,
    cell_id: str,
    replicas: int,
    expected_revision: int,
    /,
    memory: int | str | None = None,
    size: int | str | None = None,
    repository: BackupDestination | None = None,
    settings: Mapping[str, str | int | float] | None = None,
    extensions: Collection[str] = (),
) -> DatabaseOptions:
    if isinstance(extensions, str):
        raise TypeError(f"extensions must be a list, such as [{extensions!r}]")
    return DatabaseOptions(
        engine=engine,
        cell_id=cell_id,
        replicas=replicas,
        expected_revision=expected_revision,
        memory_mb=0 if memory is None else megabytes("memory", memory),
        size_mb=0 if size is None else megabytes("size", size),
        repository=repository,
        settings={name: str(value) for name, value in (settings or {}).items()},
        extensions=(*extensions,),
    )


def _path_or_stream(dump: File | BinaryIO) -> Path | BinaryIO:
    return Path(dump) if isinstance(dump, str | os.PathLike) else dump
