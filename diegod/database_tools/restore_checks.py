"""Checks the databases of a server that has replayed a backup."""

import json

from diegod.database_tools import system
from diegod.database_tools.session_options import SUPERUSER_ENV
from diegod.database_tools.sql import query

#: DROP DATABASE writes this mark, and deletes the files, before it commits.
_IS_INVALID = "datconnlimit = -2"


class UnusableDatabaseError(system.DatabaseToolError):
    pass


def database_names(condition: str = "true") -> list[str]:
    names = query(f"select json_agg(datname order by datname) from pg_database where {condition}")
    return [*json.loads(names or "[]")]


def half_dropped_databases() -> list[str]:
    return database_names(_IS_INVALID)


def open_databases() -> None:
    """Connect to each database that allows connections. Raises UnusableDatabaseError."""
    read = ("psql", "-XUpostgres", "-c", "select count(*) from pg_class")
    for name in database_names(f"datallowconn and not {_IS_INVALID}"):
        try:
            system.run(*SUPERUSER_ENV, f"PGDATABASE={name}", *read)
        except system.DatabaseToolError as error:
            why = f"cannot open the restored database {name}: {error}"
            raise UnusableDatabaseError(why) from None


def check_tables() -> None:
    """Read all tables and indexes. Raises DatabaseToolError."""
    check = ("pg_amcheck", "-Upostgres", "--all", "--install-missing")
    system.run(*SUPERUSER_ENV, *check, timeout_s=None)
