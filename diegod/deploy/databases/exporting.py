"""Exports a database, in the format of its engine, or several as an archive of such dumps."""

import asyncio
import os
import tempfile
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from diegod.database_tools.export_archive import ARCHIVE_END, DumpPacker, manifest_member
from diegod.database_tools.layout import DATABASE
from diegod.deploy.caller import Caller
from diegod.deploy.databases.programs import run_in_server, running_server
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.events import UploadProgress
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import last_lines, one_line
from diegod.models.quantities import amount
from diegod.world.atomic_files import sync_directory

if TYPE_CHECKING:
    from diegod.client import Client

#: pg_dump quotes a failed query, which can name thousands of tables.
_LINE_LENGTH_MAX = 300
_Write = Callable[[bytes], Awaitable[None]]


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
    commands, size = await _export_commands(client, database), 0

    async def write(data: bytes) -> None:
        nonlocal size
        size += await asyncio.to_thread(file.write, data)
        caller.report(UploadProgress(f"{amount(size)} received", size))

    try:
        if len(commands) == 1:
            await _run_export(client, database, DATABASE, commands[DATABASE], write)
        else:
            await _write_archive(client, database, commands, caller.clock.wall(), write)
    finally:
        caller.report(UploadProgress("", is_over=True))
    await asyncio.to_thread(file.flush)
    if len(commands) > 1:
        caller.note(
            f"the export is a tar archive with the databases {one_line(', '.join(commands))}. "
            f"db import reads it. To extract one dump: tar -xOf FILE {DATABASE}"
        )


async def _export_commands(client: "Client", database: StoredDatabase) -> dict[str, Sequence[str]]:
    """Return the command for each database in the server."""
    commands: dict[str, Sequence[str]] = {DATABASE: database.engine.export_command}
    if omitted := database.engine.omitted_databases:
        names = await run_in_server(client, database, "list its databases", omitted.list_command)
        for name in sorted({*names.split("\n")} - {"", *omitted.ignored}):
            if name in commands:
                why = f"the engine's plugin cannot export a second database named {name}"
                raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. Rename that database")
            commands[name] = (*omitted.export_command, name)
    return commands


async def _write_archive(
    client: "Client",
    database: StoredDatabase,
    commands: Mapping[str, Sequence[str]],
    now: float,
    write: _Write,
) -> None:
    async def write_packed(data: bytes) -> None:
        await write(packer.add(data))

    await write(manifest_member([*commands], now))
    for name, command in commands.items():
        packer = DumpPacker(name, now)
        await _run_export(client, database, name, command, write_packed)
        await write(packer.flush())
    await write(ARCHIVE_END)


async def _run_export(
    client: "Client", database: StoredDatabase, name: str, command: Sequence[str], write: _Write
) -> None:
    errors = bytearray()
    async with client.exec(await running_server(client, database), command) as program:
        await program.end_input()
        async for reply in program:
            errors += reply.errors
            await write(reply.output)
    if program.end is None or program.end.exit_status:
        lines = last_lines(errors + (program.end.failure.encode() if program.end else b""))
        lines = [each[:_LINE_LENGTH_MAX] for each in lines]
        if flags := await _needed_flags(client, database, name):
            fix = database.command("db update", *flags)
            lines.append(f"An export of this many tables needs: {fix}")
        place = f" in its database {one_line(name)}" * (name != DATABASE)
        raise DeployError(Reason.FAILED, f"the export of {database.name} failed{place}", lines)


async def _needed_flags(client: "Client", database: StoredDatabase, name: str) -> list[str]:
    flags = []
    if command := database.engine.export_diagnosis:
        with suppress(DomainError):  # the export's own error is reported
            needs = await run_in_server(client, database, "count its tables", (*command, name))
            memory_mb, _, setting = needs.strip().partition("|")
            if setting:
                flags += ["--set", one_line(setting)]
            if int(memory_mb) > database.record.memory_mb:
                flags += ["-m", memory_mb]
    return flags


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
