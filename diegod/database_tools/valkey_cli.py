"""Runs commands as the administrator of the container's Valkey server."""

from diegod.database_tools.layout import CONSOLE_ROLE
from diegod.database_tools.system import run


def call(*words: str) -> str:
    """Return the reply. Raises DatabaseToolError."""
    return run("valkey-cli", "-e", "--user", CONSOLE_ROLE, *words)
