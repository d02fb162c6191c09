"""Assembles `diegod app`. Importing each module registers its subcommands."""

# The order is that of the help.
# isort: off
from diegod.cli.apps import (
    ls,
    show,
    logs,
    releases,
    promote,
    rollback,
    scale,
    env,
    route,
    run,
    schedule,
    manifest,
    connect,
    deployments,
    previews,
    control,
    rm,
)
from diegod.cli.apps.group import app

__all__ = [
    "app",
    "connect",
    "control",
    "deployments",
    "env",
    "logs",
    "ls",
    "manifest",
    "previews",
    "promote",
    "releases",
    "rm",
    "rollback",
    "route",
    "run",
    "scale",
    "schedule",
    "show",
]
