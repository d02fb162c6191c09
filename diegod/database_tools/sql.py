"""Runs SQL as the superuser of the container's PostgreSQL server."""

from diegod.database_tools.system import run

#: The owner can set these for its databases. No log or view may show a password.
_SESSION = (
    "set search_path = pg_catalog; set role none; set statement_timeout = 0;"
    "set default_transaction_read_only = off; set standard_conforming_strings = on;"
    "set log_min_error_statement = panic; set log_min_duration_statement = -1;"
    "set track_activities = off;\n"
)


def query(script: str, database: str = "postgres", timeout_s: float | None = 60) -> str:
    """Return the rows, with | between their columns. Raises DatabaseToolError."""
    psql = ("env", f"PGDATABASE={database}", "psql", "-XqAt", "-vON_ERROR_STOP=1", "-Upostgres")
    return run(*psql, given=_SESSION + script, timeout_s=timeout_s).strip()


def identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
