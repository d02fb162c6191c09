"""Runs statements in the server's container, as the administrator."""

from diegod.database_tools.api import RUNTIME, run

DATABASE = "app"
SYSTEM_DATABASES = ("information_schema", "mysql", "performance_schema", "sys")
SOCKET = f"{RUNTIME}/mariadb.sock"
CLIENT = ("mariadb", "--skip-column-names", "--skip-print-query-on-error")
#: The system user of the container. Only its processes can log in with this name.
ADMINISTRATOR = "mariadb"
#: An operator's settings for all sessions must not change the meaning of diegod's statements.
OWN_SESSION = "set session sql_mode = '', max_statement_time = 0"


def query(script: str) -> list[list[str]]:
    """Return the rows of all results. Raises DatabaseToolError, without the statement's text."""
    output = run(*CLIENT, "--skip-ssl", given=f"{OWN_SESSION};\n{script}")
    return [line.split("\t") for line in output.splitlines()]


def literal(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "''").replace("\n", "\\n") + "'"


def quoted_name(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def is_own_database(name: str) -> bool:
    """Return whether a binding can use it."""
    return name == DATABASE or name.startswith(f"{DATABASE}_")
