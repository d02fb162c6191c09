"""Validates the options of a database, as far as they do not depend on its engine."""

from collections.abc import Iterator

from diegod.database_tools.layout import MEMBERS
from diegod.models import limits
from diegod.models.databases.names import NAME_RULE, is_valid_name
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.database_pb2 import DatabaseDefinition


def database_problems(database: DatabaseDefinition) -> Iterator[Problem]:
    """Validate a document of a spec file."""
    yield from rules.required("name", database.name)
    if database.name and not is_valid_name(database.name):
        yield Problem("name", f"is not valid: {NAME_RULE}")
    yield from rules.domain("domain", database.domain)
    yield from bound_problems(database)
    if database.replicas not in (0, 1, MEMBERS):
        yield Problem("replicas", f"must be 1 or {MEMBERS}")
    if database.replicas == MEMBERS and database.cell_id:
        yield Problem("cell_id", "is only for a single server")


def bound_problems(database: DatabaseDefinition) -> Iterator[Problem]:
    yield from rules.between("memory_mb", database.memory_mb, 0, limits.MEMORY_MB_MAX)
    yield from rules.between("size_mb", database.size_mb, 0, limits.DISK_MB_MAX)
    yield from rules.domain("cell_id", database.cell_id)
    if database.ByteSize() > 2 * limits.DATABASE_CONFIGURATION_BYTES_MAX:
        yield Problem("", f"must have at most {2 * limits.DATABASE_CONFIGURATION_BYTES_MAX} bytes")
