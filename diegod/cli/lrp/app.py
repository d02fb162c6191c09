"""Assembles `diegod lrp`. Importing each module registers its subcommands."""

# The order is that of the help.
# isort: off
from diegod.cli.lrp import apply
from diegod.cli.lrp import queries
from diegod.cli.lrp import scale
from diegod.cli.lrp import rollout
from diegod.cli.lrp import end
from diegod.cli.lrp.group import app

__all__ = ["app", "apply", "end", "queries", "rollout", "scale"]
