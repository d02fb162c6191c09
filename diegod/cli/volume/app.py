"""`diegod volume …`: the command group. Importing a module registers its commands."""

# The order is that of the help.
# isort: off
from diegod.cli.volume import records
from diegod.cli.volume import updating
from diegod.cli.volume import removal
from diegod.cli.volume import moving
from diegod.cli.volume import failover
from diegod.cli.volume import resuming
from diegod.cli.volume import discarding
from diegod.cli.volume import backups
from diegod.cli.volume import restoring
from diegod.cli.volume import recovery
from diegod.cli.volume.group import app

__all__ = [
    "app",
    "backups",
    "discarding",
    "failover",
    "moving",
    "records",
    "recovery",
    "removal",
    "restoring",
    "resuming",
    "updating",
]
