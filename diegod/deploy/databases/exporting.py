"""Exports a database, in the format of its engine."""

import asyncio
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from diegod.database_tools.layout import DATABASE
from diegod.deploy.caller import Caller
from diegod.deploy.databases.programs import run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.errors import DeployError
from diegod.deploy.events import UploadProgress
from diegod.deploy.waiting.task_result import last_lines
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.quantities import amount
from diegod.world.atomic_files import sync_directory

if TYPE_CHECKING:
    from diegod.client import Client

#: pg_dump quotes a failed query, which can name thousands of tables.
_LINE_LENGTH_MAX = 300


async def export_dump(caller: Caller, client: "Client", name: str, target: Path | BinaryIO) -> None:
    """Write the dump to a new file, or to a buffered stream."""
    database = await find_database(client, name)
    if not database.engine.export_command:
        why = f"{database.engine.title} has no db export. To copy its files: diegod volume backup"
        raise DeployError(Reason.INVALID_REQUEST, why)
    try:
        with _new_file(target) if isinstance(target, Path) else nullcontext(target) as file:
            await _download(caller, client, database, file)
    except BrokenPipeError:
        raise
    except OSError as error:
        place = one_line(str(target)) if isinstance(target, Path) else "the dump"
        raise DeployError(Reason.FAILED, f"cannot write {place}: {error.strerror}") from None


async def _download(
    caller: Caller, client: "Client", database: StoredDatabase, file: BinaryIO
) -> None:
    await _warn_of_other_databases(caller, client, database)
    command = database.engine.export_command
    size, errors = 0, bytearray()
    try:
        async with client.exec(await running_server(client, database), command) as program:
            await program.end_input()
            async for reply in program:
                errors += reply.errors
                size += await asyncio.to_thread(file.write, reply.output)
                caller.report(UploadProgress(f"{amount(size)} received", size))
    finally:
        caller.report(UploadProgress("", is_over=True))
    if program.end is None or program.end.exit_status:
        lines = last_lines(errors + (program.end.failure.encode() if program.end else b""))
        lines = [each[:_LINE_LENGTH_MAX] for each in lines]
        if flags := await _needed_flags(client, database):
            fix = database.command("db update", *flags)
            lines.append(f"An export of this many tables needs: {fix}")
        raise DeployError(Reason.FAILED, f"the export of {database.name} failed", lines)
    await asyncio.to_thread(file.flush)


async def _needed_flags(client: "Client", database: StoredDatabase) -> list[str]:
    flags = []
    if command := database.engine.export_diagnosis:
        with suppress(DomainError):  # the export's own error is reported
            needs = await run_in_server(client, database, "count its tables", command)
            memory_mb, _, setting = needs.strip().partition("|")
            if setting:
                flags += ["--set", one_line(setting)]
            if int(memory_mb) > database.record.memory_mb:
                flags += ["-m", memory_mb]
    return flags


async def _warn_of_other_databases(
    caller: Caller, client: "Client", database: StoredDatabase
) -> None:
    if (omitted := database.engine.omitted_databases) is None:
        return
    names = await run_in_server(client, database, "list its databases", omitted.list_command)
    if others := sorted({*names.splitlines()} - {*omitted.ignored}):
        caller.warn(
            f"warning: the export contains only the database {DATABASE}, but the server also has "
            f"{one_line(', '.join(others))}. To export one of them: "
            f"{database.command('exec')} -- {' '.join(omitted.export_command)} DATABASE > FILE"
        )


@contextmanager
def _new_file(path: Path) -> Iterator[BinaryIO]:
    """Yield a private file that gets its name only if the block succeeds."""
    _require_unused(path)
    descriptor, temporary = tempfile.mkstemp(".partial", f".{path.name[:50]}.", path.parent)
    try:
        with open(descriptor, "wb") as file:
            yield file
            os.fsync(descriptor)
        try:
            os.link(temporary, path)
        except OSError:  # the name is in use by now, or the file system has no hard links
            _require_unused(path)
            Path(temporary).rename(path)
    finally:
        Path(temporary).unlink(missing_ok=True)
    sync_directory(path.parent)


def _require_unused(path: Path) -> None:
    if os.path.lexists(path):
        why = f"{one_line(str(path))} already exists. Specify a new file, or - for standard output"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
