"""The list of the database engines."""

from diegod.specs.databases.engine import DatabaseEngine
from diegod.specs.databases.names import PREFIX, is_valid_name
from diegod.specs.databases.postgres import POSTGRES
from diegod.specs.databases.valkey import VALKEY
from diegod.v1.secret_pb2 import Secret

#: A new database gets the first one with the requested name. Existing databases retain theirs, so
#: add a new major version or distribution as another entry.
ENGINES = (POSTGRES, VALKEY)
DEFAULT_ENGINE = POSTGRES


def engine_named(text: str) -> DatabaseEngine | None:
    return next((x for x in ENGINES if text.lower() in (x.name, *x.other_names)), None)


def engine_of_secret(secret: Secret) -> DatabaseEngine | None:
    """Return None unless this is the secret of a database."""
    if not (secret.name.startswith(PREFIX) and is_valid_name(secret.name.removeprefix(PREFIX))):
        return None
    return next((each for each in ENGINES if each.data_format in secret.keys), None)
