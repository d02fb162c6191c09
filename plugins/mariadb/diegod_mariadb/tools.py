"""Implements `diegod.database_tools.api.EngineTools`."""

from diegod_mariadb.importing import import_databases, import_dump
from diegod_mariadb.roles import remove_role, set_roles
from diegod_mariadb.server import accepts_writes, check_settings, measure, prepare

__all__ = [
    "accepts_writes",
    "check_settings",
    "import_databases",
    "import_dump",
    "measure",
    "prepare",
    "remove_role",
    "set_roles",
]
