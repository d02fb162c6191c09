"""`diegod user …`: the command group. Importing a module registers its commands."""

# The order is that of the help.
# isort: off
from diegod.cli.user import records
from diegod.cli.user import credentials
from diegod.cli.user.group import app

__all__ = ["app", "credentials", "records"]
