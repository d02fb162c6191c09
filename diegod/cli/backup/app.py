"""`diegod backup …`: imports the modules that register the commands."""

from diegod.cli.backup import configuring, operating
from diegod.cli.backup.group import app

__all__ = ["app", "configuring", "operating"]
