"""`diegod route …`: the command group. Importing a module registers its commands."""

# The order is that of the help.
# isort: off
from diegod.cli.route import ls
from diegod.cli.route import show
from diegod.cli.route import set_options
from diegod.cli.route import logs
from diegod.cli.route import move
from diegod.cli.route import maintenance
from diegod.cli.route.group import app

__all__ = ["app", "logs", "ls", "maintenance", "move", "set_options", "show"]
