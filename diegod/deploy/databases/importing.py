"""Imports a dump. It is untrusted, so it runs in a task that has only a binding's permissions."""

import asyncio
import json
import re
import shlex
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from diegod.database_tools.dump_formats import detect_format
from diegod.database_tools.dump_packing import detect_packing
from diegod.database_tools.import_dump import (
    ACCEPTED_VARIABLE,
    ROW_SECURITY_VARIABLE,
    UPDATE_VARIABLE,
)
from diegod.database_tools.layout import (
    CONSOLE_ROLE,
    HAS_TABLES,
    IMPORT_RESULT_FILE,
    LOAD_FAILED,
    REPOSITORY_KEY,
)
from diegod.database_tools.row_security import CHOICE
from diegod.deploy.caller import Caller
from diegod.deploy.checks.capacity import fit_task
from diegod.deploy.databases.bound_apps import binding_advice
from diegod.deploy.databases.dump_upload import DumpUpload, open_dump
from diegod.deploy.databases.leases import Lease, leased
from diegod.deploy.databases.operations import DatabaseOptions, create_database, remove_database
from diegod.deploy.databases.programs import run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database, list_databases
from diegod.deploy.databases.watching import require_controller
from diegod.deploy.events import UploadProgress
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.task_follower import TaskFollower, cancel_all
from diegod.engines.registry import installed_engines
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import last_lines, one_line
from diegod.models.limits import MINUTE_MS
from diegod.specs.capacity import image_cells
from diegod.specs.databases.configuration import lost_settings_warning, unknown_settings_note
from diegod.specs.databases.definitions import CONSOLE_KEY, tool_task
from diegod.specs.databases.tool_bundle import mount_plugin_tools
from diegod.status.workload_texts import failure_text
from diegod.v1.database_pb2 import Database, DatabaseOperation, LeaseDatabaseRequest
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import LogChunk

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod db import"
_MEMORY_MB = 256
_DISK_MB = 64
#: A task that fails early also breaks the upload. Its own error is awaited for this long.
_RESULT_TIMEOUT_S = 15


class _NothingLoadedError(DeployError):
    """The import has failed, and the database is unchanged."""


@dataclass(frozen=True)
class ImportResult:
    """A finished import."""

    name: str  # of the database that has the data
    tables: int
    skipped: dict[str, int]  # the number of skipped statements, by topic
    warnings: tuple[str, ...]  # such as a skipped extension


async def import_dump(
    caller: Caller,
    client: "Client",
    name: str,
    source: Path | BinaryIO,
    *,
    new_name: str = "",
    only: str = "",
    row_security: str = "",
) -> ImportResult:
    """Import into `name`, or into `new_name`, which is created if necessary.

    That gets the same sizes, settings and extensions.
    `only` selects a database in a dump that has several.
    """
    original = database = _require_import(await find_database(client, name))
    _check_row_security(database, row_security)
    await require_controller(client)
    arguments = [str(source) if isinstance(source, Path) else "-"]
    arguments += ["--only", only] * bool(only)
    arguments += ["--row-security", row_security] * bool(row_security)
    async with open_dump(
        source, detect_packing if database.engine.tools else detect_format
    ) as upload:
        is_new = False
        if new_name:
            database, is_new = await _find_or_create(caller, client, original, new_name)
        # A new database is removed after a failure, and the next one copies the original again.
        update = (original if is_new else database).command("db update")
        variables = {UPDATE_VARIABLE: update, ROW_SECURITY_VARIABLE: row_security}
        request = LeaseDatabaseRequest(domain=database.domain, name=database.name)
        request.kind = DatabaseOperation.IMPORT
        try:
            async with leased(caller, client, request) as lease:
                database = await find_database(client, database.name)  # it can have been updated
                definition = await _import_task(client, database, only)
                definition.environment_variables.update(variables)
                run = _ImportRun(caller, client, upload, lease)
                if (task := await run.finish(definition)).exit_status == HAS_TABLES:
                    raise await _has_tables_error(client, database, arguments)
                if task.failed:
                    raise _failure(database, task, last_lines(run.errors))
        except _NothingLoadedError:
            if is_new:
                await _remove_empty(caller, client, database.name)
            raise
    result = ImportResult(database.name, warnings=(*run.warnings,), **json.loads(task.result))
    if counts := ", ".join(f"{topic} ({n})" for topic, n in result.skipped.items()):
        caller.note(f"skipped the statements for: {one_line(counts)}")
    if REPOSITORY_KEY in {*original.secret.keys} - {*database.secret.keys}:
        fix = database.command("db update", "--repository", "ADDRESS")
        caller.warn(f"warning: unlike {name}, {new_name} has only a local repository. Run: {fix}")
    if new_name:
        await _warn_of_lost_settings(caller, client, original, database)
        for line in await binding_advice(client, name, database):
            caller.note(line)
    return result


def _failure(database: StoredDatabase, task: Task, log: list[str]) -> DeployError:
    if task.exit_status == LOAD_FAILED:
        why = f"the import into {database.name} failed, and changed nothing"
        return _NothingLoadedError(Reason.FAILED, why, log)
    why = f"the import into {database.name} {failure_text(task, task.definition)}"
    if database.engine.tools:  # only PostgreSQL loads into another database first
        why += ". The database can have a part of the dump, so import it again"
    return DeployError(Reason.FAILED, why, log)


async def _remove_empty(caller: Caller, client: "Client", name: str) -> None:
    try:
        await remove_database(caller, client, name, delete_data=True)
    except DomainError as error:
        caller.warn(f"the empty database {name} remains: {error.message}")


async def _warn_of_lost_settings(
    caller: Caller, client: "Client", source: StoredDatabase, copy: StoredDatabase
) -> None:
    what, command = "list its settings", tool_command("overrides", "unrecorded")
    try:
        listed = [await run_in_server(client, each, what, command) for each in (source, copy)]
    except DomainError:
        caller.note(unknown_settings_note(source.name, copy.name))
        return
    if warning := lost_settings_warning(source.name, copy.record, *listed):
        caller.warn(warning)


def _require_import(database: StoredDatabase) -> StoredDatabase:
    if not database.engine.can_import:
        titles = ", ".join(dict.fromkeys(x.title for x in installed_engines() if x.can_import))
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"{database.name} is a {database.engine.title} database, and db import supports only "
            f"{titles}. To run a file of commands: {database.command('db shell')} < FILE",
        )
    return database


def _check_row_security(database: StoredDatabase, choice: str) -> None:
    if choice and not database.engine.row_security_command:
        why = f"{database.engine.title} has no row-level security. Omit --row-security"
        raise DeployError(Reason.INVALID_REQUEST, why)
    if choice and not CHOICE.fullmatch(choice):
        why = f'--row-security must be enforce, enforce:ROLE,ROLE or bypass, not "{choice}"'
        raise DeployError(Reason.INVALID_REQUEST, one_line(why))


async def _find_or_create(
    caller: Caller, client: "Client", original: StoredDatabase, name: str
) -> tuple[StoredDatabase, bool]:
    """Return the running database, and whether this call has created it."""
    found = await or_none(find_database(client, name))
    if found and (volume := _require_import(found).volume) and volume.volume.folders:
        found.require_lrp()  # an import must not start a removed database
    options = DatabaseOptions(engine=original.engine.name)
    if not (found and found.lrp):
        record = original.record
        options = replace(
            options,
            memory_mb=record.memory_mb,
            size_mb=record.size_mb,
            settings=dict(record.settings),
            extensions=(*record.extensions,),
        )
    try:
        return await create_database(caller, client, name, options), found is None
    except DeployError as error:
        if error.reason is not Reason.NOT_PLACED:
            raise
        create = _named(original, name).command("db create", *_engine_flag(original), "-m", "SIZE")
        fix = f"To use less memory, first run: {create}"
        raise DeployError(error.reason, f"{error.message}. {fix}", error.details) from None


async def _import_task(client: "Client", database: StoredDatabase, only: str) -> TaskDefinition:
    """Return the import task. It prefers the server's cell, which has the image."""
    cell_id = (await running_server(client, database)).cell_id
    server = database.require_lrp().definition
    program, host, password = "import_dump", "PGHOST", "PGPASSWORD"
    if database.engine.tools:
        program, host, password = "plugin_engine", "DATABASE_HOST", "DATABASE_PASSWORD"
    command = tool_command(program, *filter(None, [only]))
    task = tool_task(database.domain, server.rootfs, _MEMORY_MB, command)
    mount_plugin_tools(task, database.engine)
    task.task_guid = f"{database.name}-import-{client.tasks.new_guid()[-8:]}"
    task.standard_input, task.result_file, task.disk_mb = True, IMPORT_RESULT_FILE, _DISK_MB
    task.start_deadline_ms, task.stop_timeout_ms = 15 * MINUTE_MS, MINUTE_MS
    task.environment_variables.update(
        {host: database.name, "PGUSER": CONSOLE_ROLE, "PGCONNECT_TIMEOUT": "30"}
    )
    task.environment_variables[ACCEPTED_VARIABLE] = " ".join(database.engine.extensions)
    task.secrets.add(name=database.secret.name, key=CONSOLE_KEY, environment_variable=password)
    cells = await client.cells.list()
    arch = next(each.cell.arch for each in cells if each.cell.cell_id == cell_id)
    task.placement.constraints.append(f"arch = {arch}")
    task.placement.preferences.add(constraint=f"cell = {cell_id}")
    await fit_task(client, image_cells(x for x in cells if x.cell.arch == arch), "the import", task)
    return task


def _engine_flag(database: StoredDatabase) -> list[str]:
    return ["--engine", database.engine.name] if database.engine.tools else []


def _named(database: StoredDatabase, name: str) -> StoredDatabase:
    """Return another database of the same domain, for the commands in a message."""
    return replace(database, record=Database(name=name, domain=database.domain))


async def _has_tables_error(
    client: "Client", database: StoredDatabase, arguments: list[str]
) -> DeployError:
    used = {each.name for each in await list_databases(client, database.domain)}
    stem = re.sub(r"-[0-9]+$", "", database.name)
    new = next(name for n in count(2) if (name := f"{stem}-{n}") not in used)
    again = database.command("db import", one_line(shlex.join(arguments)), "--as", new)
    return DeployError(
        Reason.RESOURCE_CONFLICT,
        f"database {database.name} already has tables, for example from an app's migrations, so "
        f"nothing was imported. To import into a new database: {again}",
    )


class _ImportRun:
    """Runs the task, sends it the dump, and collects its output."""

    def __init__(self, caller: Caller, client: "Client", upload: DumpUpload, lease: Lease) -> None:
        self._caller, self._client, self._upload, self._lease = caller, client, upload, lease
        self._started: asyncio.Queue[Task] = asyncio.Queue()
        self._line = b""
        self.warnings: list[str] = []
        self.errors = bytearray()

    async def finish(self, definition: TaskDefinition) -> Task:
        tasks = self._client.tasks
        guid = (await tasks.desire(definition, _CAUSE)).task.task_guid
        follower = TaskFollower(self._caller, self._client, guid, self._write)
        following = asyncio.create_task(follower.follow(self._started.put_nowait))
        sending = asyncio.create_task(self._send())
        try:
            await asyncio.wait((following, sending), return_when=asyncio.FIRST_COMPLETED)
            if sending.done() and (error := sending.exception()):
                if not isinstance(error, DeployError):
                    await asyncio.wait((following,), timeout=_RESULT_TIMEOUT_S)
                if not following.done():
                    raise error
            await following
        except BaseException:
            with suppress(DomainError):  # the cell also stops a task that has lost its client
                await asyncio.create_task(tasks.cancel(guid, _CAUSE))
            raise
        finally:
            await cancel_all(following, sending)
            self._caller.report(UploadProgress("", is_over=True))
        task = await tasks.get(guid)
        with suppress(DomainError):  # it also expires
            await tasks.delete(guid, _CAUSE)
        return task

    async def _send(self) -> None:
        async with self._client.attach(await self._started.get()) as program:

            async def receive() -> None:
                async for _ in program:
                    pass
                if program.end and program.end.failure:
                    why = f"cannot send the dump: {one_line(program.end.failure)}"
                    raise DomainError(Reason.FAILED, why)

            receiving = asyncio.create_task(receive())
            writing = asyncio.create_task(self._upload.send(self._report, program))
            try:
                await asyncio.gather(receiving, writing)
            finally:
                await cancel_all(receiving, writing)

    def _report(self, progress: UploadProgress) -> None:
        self._lease.progress = progress.text
        self._caller.report(progress)

    def _write(self, stream: int, data: bytes) -> None:
        if stream == LogChunk.STDERR:
            self.errors += data
        if stream != LogChunk.STDOUT:
            return
        *lines, self._line = (self._line + data).split(b"\n")
        for line in lines:
            self.warnings.append(one_line(line.decode(errors="replace")))
            self._caller.warn(f"warning: {self.warnings[-1]}")
