"""Gives each database of an app a moment to which it can return after a release command."""

import asyncio

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.databases.records import StoredDatabase, list_databases
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.specs.apps.bindings import used_bindings
from diegod.v1.app_pb2 import AppConfig, DatabaseMoment

BACKUP_TIMEOUT_S = 60.0


async def take_moments(app: LockedApp, config: AppConfig) -> list[DatabaseMoment]:
    """Back up the writable databases that have no archive. A failure is only a warning."""
    names = {each.database for each in used_bindings(config, app.name) if not each.is_read_only}
    if not (names and config.release_command):
        return []
    listed = await list_databases(app.client, app.domain)
    own = (each for each in listed if each.name in names and not each.record.is_preview)
    return [*filter(None, await asyncio.gather(*(_moment(app, each) for each in own)))]


async def _moment(app: LockedApp, database: StoredDatabase) -> DatabaseMoment | None:
    moment, engine = DatabaseMoment(database=database.name), database.known_engine
    if engine and engine.has_archive:
        return moment
    if not (database.volume and database.volume.gets_local_backups):
        return None
    app.step(f"Backing up {database.name}")
    try:
        backing_up = app.client.volumes.back_up(database.volume.volume.name)
        backup = await asyncio.wait_for(backing_up, BACKUP_TIMEOUT_S)
    except TimeoutError:
        why = f"it has taken more than {BACKUP_TIMEOUT_S:.0f} s"
    except DomainError as error:
        why = one_line(error.message)
    else:
        if backup.consistent:
            moment.backup_at.FromSeconds(backup.taken_at.seconds)
            return moment
        why = "it is not crash-consistent"
    app.caller.warn(
        f"warning: the backup of {database.name} has failed: {why.rstrip('.')}. Only an earlier "
        "one can undo the release command"
    )
    return moment
