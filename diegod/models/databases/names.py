"""The names of a database's records. Its own name has no underscore, so they are unambiguous."""

import re
import shlex
from hashlib import sha256

from diegod.models.limits import DATABASE_NAME_BYTES_MAX
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import Volume

PREFIX = "db_"
TRIAL_PREFIX = "trial_"
DEFAULT_ENGINE_NAME = "postgres"
#: Starts the role of a writable binding that is not an app's. It is also in its secret's name.
WRITER_PREFIX = "write_"
NAME_RULE = (
    f"use at most {DATABASE_NAME_BYTES_MAX} lowercase letters, digits and hyphens, with a letter "
    "first and no hyphen last"
)


def is_valid_name(name: str) -> bool:
    """Whether this is a valid database name, which is also the server's host name."""
    is_label = re.fullmatch("[a-z]([a-z0-9-]*[a-z0-9])?", name) is not None
    return is_label and len(name) <= DATABASE_NAME_BYTES_MAX


def preview_database(engine: str, preview: str) -> str:
    """Return the name of a Git preview's database. A longer prefix might not fit."""
    return f"{engine[:8]}-{preview}"


def copy_database(name: str, copy: str) -> str:
    """Return the name of the database that a copy of an app has instead of this one."""
    if is_valid_name(own := f"{copy}-{name}"):
        return own
    return f"{name[: DATABASE_NAME_BYTES_MAX - 9]}-{sha256(own.encode()).hexdigest()[:8]}"


def secret_name(name: str) -> str:
    return f"{PREFIX}{name}"


def volume_name(domain: str, name: str) -> str:
    """Return the name of a database's volume.

    Volume and schedule names are cluster-wide, so they include the domain, or its digest if the
    domain's name is not valid there.
    """
    if not re.fullmatch("[A-Za-z0-9_-]{1,40}", domain):
        domain = sha256(domain.encode()).hexdigest()[:41]
    return f"{PREFIX}{name}_{domain}"


def database_of(volume: Volume) -> str:
    """Return the name of the database that would have this volume, or ""."""
    name = volume.name.removeprefix(PREFIX).partition("_")[0]
    return name if name and volume_name(volume.domain, name) == volume.name else ""


def binding_secret(database: str, app: str) -> str:
    """Return the name of a binding's secret.

    The word "binding" distinguishes it from a user's secret, such as db_password_shop.
    """
    return f"{PREFIX}{database}_binding_{app}"


def is_binding_secret(secret: str) -> bool:
    return re.fullmatch(binding_secret("[^_]+", ".+"), secret) is not None


def trial_name(domain: str, name: str) -> str:
    """Return the name of the schedule of a database's trial restores."""
    return f"{TRIAL_PREFIX}{volume_name(domain, name)}"


def database_command(database: Database, verb: str, *arguments: str) -> str:
    """Return a command for a message, such as `diegod db show NAME -d DOMAIN` for "db show"."""
    return shlex.join(("diegod", *verb.split(), database.name, *arguments, "-d", database.domain))


def short_command(database: Database, verb: str, *arguments: str) -> str:
    """Like `database_command`, but it omits the default domain, and quotes nothing."""
    domain = () if database.domain == DEFAULT_DOMAIN else ("-d", database.domain)
    return " ".join(("diegod", verb, database.name, *arguments, *domain))
