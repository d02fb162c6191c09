"""The `diegod app` group, and the argument that its subcommands share."""

from typing import Annotated

import typer

from diegod.cli.terminal.verbs import command_group

ABOUT = """Inspect, scale, restart and roll back pushed apps.

An app is source code that `diegod push` has built and deployed. It has process types, such as
web and worker, and numbered releases. A release is an image and its configuration.

In an app's source directory, you can omit the app's name.
"""

app = command_group(ABOUT)

#: Pass the value to `naming.app_name`, which supplies the default.
AppArgument = Annotated[
    str,
    typer.Argument(
        metavar="[APP]", help="Name of the app (default: the app of the current directory)."
    ),
]
