"""Assembles `diegod app`. Importing each module registers its subcommands."""

# The order is that of the help.
# isort: off
from diegod.cli.apps.group import app

__all__ = ["app"]
