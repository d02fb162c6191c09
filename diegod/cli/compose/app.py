"""Assembles `diegod compose`. Importing each module registers its subcommands."""

# The order is that of the help.
# isort: off
from diegod.cli.compose import up
from diegod.cli.compose import down
from diegod.cli.compose import ps
from diegod.cli.compose import ls
from diegod.cli.compose import logs
from diegod.cli.compose import control
from diegod.cli.compose import run
from diegod.cli.compose import execute
from diegod.cli.compose import build
from diegod.cli.compose import pull
from diegod.cli.compose import config
from diegod.cli.compose.group import app

__all__ = [
    "app",
    "build",
    "config",
    "control",
    "down",
    "execute",
    "logs",
    "ls",
    "ps",
    "pull",
    "run",
    "up",
]
