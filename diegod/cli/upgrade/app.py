"""`diegod upgrade …`: the command group. Importing a module registers its commands."""

from diegod.cli.upgrade import check, run
from diegod.cli.upgrade.group import app

__all__ = ["app", "check", "run"]
