"""Runs SQL as the superuser of the container's PostgreSQL server."""

from typing import TYPE_CHECKING

from diegod.database_tools.system import run, start_piped

if TYPE_CHECKING:
    from subprocess import Popen

_PSQL = ("psql", "-XqAt", "-vON_ERROR_STOP=1", "-Upostgres")
#: An operator can set these, and the owner for its databases.
#: No log or view may show a password.
_SESSION = (
    "set statement_timeout = 0; set transaction_timeout = 0; set lock_timeout = 0;"
    "set search_path = pg_catalog; set role none;"
    "set default_transaction_isolation = 'read committed';"
    "set default_transaction_read_only = off; set standard_conforming_strings = on;"
    "set log_min_error_statement = panic; set log_min_duration_statement = -1;"
    "set log_statement = none; set log_min_duration_sample = -1;"
    "set log_transaction_sample_rate = 0; set track_activities = off;\n"
)


def query(script: str, database: str = "postgres", timeout_s: float | None = 60) -> str:
    """Return the rows, with | between their columns. Raises DatabaseToolError."""
    psql = ("env", f"PGDATABASE={database}", *_PSQL)
    return run(*psql, given=_SESSION + script, timeout_s=timeout_s).strip()


def start_session(script: str) -> "Popen[bytes]":
    """Start a psql that runs a script, and then reads further statements."""
    return start_piped(*_PSQL, "-dpostgres", f"-c{_SESSION}{script}", "-f-")


def identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
