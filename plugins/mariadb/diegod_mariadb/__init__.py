"""The database engine MariaDB."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from diegod.plugins import DatabasePlugin, hookimpl

if TYPE_CHECKING:
    from diegod.contracts.database import DatabaseEngine


def _engines() -> "list[DatabaseEngine]":
    from diegod_mariadb.engine import MARIADB

    return [MARIADB]


@hookimpl
def diegod_database_engines() -> Iterator[DatabasePlugin]:
    yield DatabasePlugin("mariadb", "1.13", _engines, "MariaDB, for MySQL clients")
