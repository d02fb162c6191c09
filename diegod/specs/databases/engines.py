"""The list of the database engines."""

from diegod.specs.databases.engine import DatabaseEngine
from diegod.specs.databases.postgres import POSTGRES
from diegod.specs.databases.valkey import VALKEY
from diegod.v1.database_pb2 import Database

#: A new database gets the first one with the requested name. Existing databases retain theirs, so
#: add a new major version or distribution as another entry.
ENGINES = (POSTGRES, VALKEY)
DEFAULT_ENGINE = POSTGRES


def engine_named(text: str) -> DatabaseEngine | None:
    return next((x for x in ENGINES if text.lower() in (x.name, *x.other_names)), None)


def engine_of(database: Database) -> DatabaseEngine | None:
    """Return the engine with its extensions' packages, or None for a later release's format."""
    found = (each for each in ENGINES if each.data_format == database.data_format)
    return next((each.with_extensions(database.extensions) for each in found), None)
