"""Assembles `diegod app`. Importing each module registers its subcommands."""

# The order is that of the help.
# isort: off
from diegod.cli.apps import rollback
from diegod.cli.apps import scale
from diegod.cli.apps import env
from diegod.cli.apps.group import app
from diegod.cli.apps import ls, show, logs, releases, run, rm  # noqa: F401

__all__ = ["app", "env", "rollback", "scale"]
