"""The built-in engines, registered in the same way as those of a plugin."""

from collections.abc import Iterator

from diegod.engines.postgres import POSTGRES
from diegod.engines.valkey import VALKEY
from diegod.plugins import DatabasePlugin, hookimpl

DEFAULT_ENGINE = POSTGRES


@hookimpl
def diegod_database_engines() -> Iterator[DatabasePlugin]:
    yield DatabasePlugin("postgres", "1.12", lambda: [POSTGRES], "PostgreSQL with pgvector")
    yield DatabasePlugin("valkey", "1.12", lambda: [VALKEY], "Valkey, for Redis clients")
