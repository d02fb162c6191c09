"""The command group `diegod upgrade`."""

from diegod.cli.terminal.verbs import command_group

app = command_group("Check for and run a rolling upgrade of diegod.")
