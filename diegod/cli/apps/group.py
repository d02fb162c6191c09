"""The `diegod app` group, and the arguments that its subcommands share."""

from typing import Annotated, Any

import typer

from diegod.cli.terminal.help import Command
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


class CommandAfterDashes(Command):
    """Splits the command line at the first `--`, because the arguments before it are optional."""

    misplaced = ""  # the error for a command that is missing, or that is before `--`
    needs_command = True

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        at = args.index("--") if "--" in args else len(args)
        own, command = args[:at], args[at + 1 :]
        is_help = ctx.resilient_parsing or {*own} & {*ctx.help_option_names}
        if self.needs_command and not (command or is_help):
            ctx.fail(self.misplaced)
        rest = super().parse_args(ctx, own)
        if ctx.params.get("command") and not ctx.resilient_parsing:
            ctx.fail(self.misplaced)
        ctx.params["command"] = command
        return rest
