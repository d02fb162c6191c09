"""The root command: the table of commands, `--role`, and the outermost error handler.

A command's module is imported only when it is used, so that `diegod --help` is fast. A command
that fits in one module is next to this one; larger commands are packages.
"""

import os
import sys
import traceback
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import Annotated, Any

import typer

from diegod.cli.terminal import errors
from diegod.cli.terminal.errors import CliError, as_cli_error
from diegod.cli.terminal.groups import OptionsReachVerbs, command_of
from diegod.cli.terminal.other_tools import equivalent
from diegod.cli.terminal.session import Invocation
from diegod.cli.terminal.verbs import drop_stdout
from diegod.models.hints.printable import one_line

#: `diegod --help`: for each heading, rows of (name, module, summary).
COMMANDS: dict[str, list[tuple[str, str, str]]] = {
    "GET STARTED": [
        ("dev", "dev", "Run a local development cluster"),
        ("status", "observe.status", "Show a summary of the cluster's health"),
        ("verify", "verify", "Test a dev cluster's guarantees by injecting faults"),
        ("doctor", "machine.doctor", "Troubleshoot this host's setup"),
        ("version", "version", "Show the client, server, API and format versions"),
    ],
    "RUN CONTAINERS": [
        ("run", "shortcuts.run", "Run one image: once, or with -d as a service"),
        ("push", "apps.push", "Build and deploy an app from its source code"),
        ("app", "apps.app", "Inspect, configure, scale and roll back pushed apps"),
        ("task", "task.app", "Run one-off jobs and scheduled (cron) jobs"),
        ("lrp", "lrp.app", "Run, scale, update and roll back services (LRPs)"),
        ("apply", "documents.apply", "Create or update resources from spec files"),
        ("plan", "apps.plan", "Show what push or apply would change"),
        ("compose", "compose.app", "Run and manage a Compose project (up, down, logs)"),
        ("export", "documents.export", "Export LRPs as a Compose file"),
    ],
    "INSPECT AND TROUBLESHOOT": [
        ("ps", "shortcuts.ps", "List LRP instances and active tasks"),
        ("logs", "shortcuts.logs", "Print the logs of an LRP, instance or task"),
        ("exec", "container_access.exec", "Run a command in a running container"),
        ("cp", "container_access.copy", "Copy files to or from a running container"),
        (
            "port-forward",
            "container_access.port_forward",
            "Forward local TCP ports to a running container",
        ),
        ("explain", "observe.explain", "Explain why a container is or is not running"),
        ("story", "observe.story", "Show the history of a task, LRP, instance or cell"),
        (
            "stats",
            "container_access.stats",
            "Show live resource usage, or 14 days of history",
        ),
        ("top", "container_access.top", "Show live resource usage, busiest first"),
        ("df", "df", "Show what uses each cell's disk, and how to free it"),
        ("events", "observe.events", "Show or follow the cluster's events"),
        ("audit", "observe.audit", "Show the audit log of changes made by users"),
        ("simulate", "observe.simulate", "Simulate where the scheduler would place a workload"),
        ("wait", "observe.wait", "Wait until tasks, LRPs or cells reach a state"),
        ("visualize", "observe.visualize", "Show a live map of the cluster in the terminal"),
        ("dashboard", "dashboard", "Open a live web dashboard of the cluster"),
        ("debug", "debug.app", "Collect diagnostic information for a bug report"),
    ],
    "MANAGE RESOURCES": [
        ("db", "db.app", "Create, bind and restore PostgreSQL, MariaDB and Valkey"),
        ("image", "image.app", "Build, import, pull and remove container images"),
        ("volume", "volume.app", "Manage, back up and restore persistent volumes"),
        ("domain", "domain.app", "Manage domains (namespaces), quotas and isolation"),
        ("route", "route.app", "Manage ingress routes (HTTP, HTTPS and TCP)"),
        ("registry", "registry", "Manage credentials for private image registries"),
        ("secret", "secret", "Manage secrets: passwords, keys and certificates"),
    ],
    "OPERATE THE CLUSTER": [
        ("init", "machine.init", "Create a new cluster on this machine"),
        ("token", "machine.token", "Manage join tokens for adding machines"),
        ("join", "machine.join", "Join this machine to an existing cluster"),
        ("machine", "machine.machines", "Add machines over SSH, or remove and revoke them"),
        ("cell", "cell.app", "List, drain and remove cells (worker nodes)"),
        ("rebalance", "lrp.rebalance", "Move instances to even out memory use across cells"),
        ("backup", "backup.app", "Back up the complete cluster off-site, and verify it"),
        ("bbs", "bbs.app", "Manage, back up and restore the cluster state (BBS)"),
        ("upgrade", "upgrade.app", "Check for and run a rolling upgrade of diegod"),
        ("alerts", "alerts", "Set up monitoring and alerts (Prometheus, Grafana)"),
        ("user", "user.app", "Manage users and access control (RBAC)"),
        ("ca", "machine.ca", "Manage the cluster's CA and TLS certificates"),
        ("config", "machine.config", "Manage cluster-wide and machine settings"),
        ("context", "machine.context", "Select the cluster that commands connect to"),
        ("login", "machine.login", "Sign in through the dashboard, and save a context"),
        ("plugin", "machine.plugin", "Install, list, test and create plugins"),
        ("api", "machine.api", "Export the gRPC API as .proto files"),
    ],
}
#: The names that Docker and Kubernetes users type, and the command that each one runs.
ALIASES = {"service": "lrp", "node": "cell"}
_MODULES = {name: module for rows in COMMANDS.values() for name, module, _ in rows}

#: These commands pass on a container's exit status, so they cannot use 2 for a usage error.
_RUN_A_PROGRAM = (
    *("diegod run", "diegod task run", "diegod exec", "diegod app run"),
    *("diegod compose run", "diegod compose exec"),
)

SHORT_HELP = """\
Usage: diegod COMMAND [ARGS]...

diegod is a container orchestrator for one machine or many.

GET A CLUSTER
  dev               Run a development cluster on this machine
  init              Create a cluster on a server
  machine add       Add a server to it

RUN SOMETHING
  push              Build and deploy an app from its source code
  compose up        Deploy a Compose file
  run IMAGE         Run one image: once, or with -d as a service

SEE WHAT IT DOES
  status            Show a summary of the cluster's health
  ps                List the containers
  logs NAME         Print the logs of a service or a task
  exec NAME         Run a command or a shell in a running container
  explain NAME      Explain why a container is or is not running
  dashboard         Open a live web dashboard

CHANGE IT
  app               Pushed apps: set variables, scale, roll back, remove
  compose           Compose projects: logs, stop, down
  service, lrp      Other services: update, scale, roll back, stop, remove
  task              One-off and scheduled (cron) jobs

MANAGE
  route             Host names and HTTPS
  secret            Passwords and keys
  volume            Persistent data and its backups
  image             Build, import and list images
  cell, node        Machines that run containers: list, drain for maintenance
  backup            Back up the complete cluster

Run "diegod COMMAND -h" for a command's common options and examples,
and "diegod --help" for all commands.
"""
_USAGE = """\
Usage: diegod COMMAND [ARGS]...
       diegod --role=bbs|brain|cell|router... [--config FILE] [--check]

diegod is a container orchestrator. It runs tasks (one-off jobs) and LRPs
(long-running processes, or replicated services) on one machine or many.
"""
_ROLES = """\
RUN A SERVER
  --role=ROLE       Run a server role in the foreground (repeatable)
  --config FILE     Configuration file of the roles (default:
                    /etc/diegod/diegod.toml and /etc/diegod/conf.d/*.toml)
  --check           Check that this machine's roles are ready, then exit

Run "diegod COMMAND -h" for its common options, and --help for all of them.
"""


def aliases_of(name: str) -> list[str]:
    return [alias for alias, command in ALIASES.items() if command == name]


def help_text() -> str:
    """Return the list of all commands."""
    lines = [_USAGE]
    for heading, rows in COMMANDS.items():
        lines.append(heading)
        for name, _, summary in rows:
            lines.append(f"  {', '.join([name, *aliases_of(name)]):<16}  {summary}")
        lines.append("")
    return "\n".join([*lines, _ROLES])


class Root(OptionsReachVerbs):
    """Finds a command by name, without importing any other command."""

    _help = SHORT_HELP

    def list_commands(self, ctx: Any) -> list[str]:
        return [*_MODULES, *ALIASES]

    def shown(self, ctx: Any) -> list[str]:
        return self.list_commands(ctx)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        self._help = help_text() if "--help" in args else SHORT_HELP
        return super().parse_args(ctx, args)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        module = _MODULES.get(ALIASES.get(cmd_name, cmd_name))
        if module is None:
            return None
        if cmd_name not in self.commands:
            command = command_of(import_module(f"diegod.cli.{module}").app)
            command.name = cmd_name
            self.commands[cmd_name] = command
        return self.commands[cmd_name]

    def get_help(self, ctx: Any) -> str:
        return self._help.rstrip("\n")


app = typer.Typer(
    cls=Root,
    invoke_without_command=True,
    add_completion=False,
    rich_markup_mode=None,
    context_settings={"help_option_names": ["-h", "--help"]},
)


@app.callback()
def root(
    context: typer.Context,
    role: Annotated[list[str] | None, typer.Option("--role")] = None,
    # Not a Path: typer would check the file, and the role reports more about a bad one.
    config: Annotated[str, typer.Option("--config", envvar="DIEGOD_CONFIG")] = "",
    check: Annotated[bool, typer.Option("--check")] = False,
    version: Annotated[bool, typer.Option("--version")] = False,
    # The common options, which may also come before the command. They are ignored without one.
    _output: Annotated[str | None, typer.Option("-o", "--output", hidden=True)] = None,
    _context: Annotated[str | None, typer.Option("--context", hidden=True)] = None,
    _quiet: Annotated[bool, typer.Option("-q", "--quiet", hidden=True)] = False,
    _verbose: Annotated[bool, typer.Option("--verbose", hidden=True)] = False,
    _debug: Annotated[bool, typer.Option("--debug", hidden=True)] = False,
    _no_color: Annotated[bool, typer.Option("--no-color", hidden=True)] = False,
) -> None:
    """Run a command, or run server roles in the foreground."""
    if context.invoked_subcommand is not None:
        return
    if version:
        from diegod import __version__

        print(f"diegod {__version__}")
    elif role or check or _named_on_command_line(context, "config"):
        from diegod.cli.machine.roles import check_roles, start_roles

        file = Path(config) if config else None
        raise typer.Exit((check_roles if check else start_roles)(role or [], file))
    else:
        print(SHORT_HELP, end="")


def _named_on_command_line(context: typer.Context, option: str) -> bool:
    """Whether the option is on the command line, and not only in the environment.

    `diegod` alone always prints its help.
    """
    source = context.get_parameter_source(option)
    return source is not None and source.name == "COMMANDLINE"


def run(arguments: Sequence[str]) -> int:
    """Run a command line and return its exit status. Tracebacks are printed only with --debug."""
    _configure_output()
    if "_DIEGOD_COMPLETE" in os.environ:  # shell completion
        from typer._completion_classes import completion_init

        completion_init()
    invocation = Invocation(arguments=arguments)
    try:
        status = command_of(app).main(
            list(arguments), prog_name="diegod", standalone_mode=False, obj=invocation
        )
        sys.stdout.flush()
        return status if isinstance(status, int) else errors.DONE
    except typer.TyperException as error:
        return _wrong_usage(error, arguments)
    except (KeyboardInterrupt, typer.Abort):
        return errors.INTERRUPTED
    except BrokenPipeError:
        drop_stdout()
        return errors.BROKEN_PIPE
    except Exception as error:
        return _report(error, invocation)


def _report(error: Exception, invocation: Invocation) -> int:
    """Print the error, and return the exit status."""
    error = errors.first_of(error)
    if isinstance(error, errors.EXPECTED):
        return _failed(as_cli_error(error), invocation)
    if isinstance(error, ModuleNotFoundError) and error.name == "lmdb":
        from diegod.plugins.installation import install_command

        fix = f"Run it on a server, or install a C compiler and run: {install_command('lmdb')}"
        return _failed(CliError(f"this command needs the Python package lmdb. {fix}"), invocation)
    # A bug: print one line, and how to get the details.
    cause = f"{type(error).__name__}: {error}"
    message = f"internal error ({cause}). Run the command again with --debug for a traceback"
    return _failed(CliError(message), invocation)


def _configure_output() -> None:
    """Keep the order of lines under `2>&1`, and print "?" for what the encoding lacks."""
    if hasattr(sys.stdout, "reconfigure"):
        sys.stdout.reconfigure(line_buffering=True)
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure") and (stream.encoding or "").lower() != "utf-8":
            stream.reconfigure(errors="replace")


def _wrong_usage(error: Exception, arguments: Sequence[str]) -> int:
    """Print typer's usage error in diegod's one-line format, and return the exit status."""
    message = error.format_message() if isinstance(error, typer.TyperException) else str(error)
    context = getattr(error, "ctx", None)
    path = context.command_path if context is not None else "diegod"
    message = one_line(message).removesuffix(".").replace("Value error, ", "")
    hint = "" if message.endswith("?") else f". See {path} --help"
    if instead := equivalent(arguments):
        hint = f"{'.' if hint else ''} Use {one_line(instead)}"
    print(f"diegod: {message[:1].lower()}{message[1:]}{hint}", file=sys.stderr)
    return errors.COULD_NOT_RUN if path in _RUN_A_PROGRAM else errors.USAGE


def _failed(error: CliError, invocation: Invocation) -> int:
    if invocation.debug:
        traceback.print_exc()
    for line in (*invocation.progress.failure_details(), *error.details):
        print(one_line(line), file=sys.stderr)
    if error.message:
        print(f"diegod: {one_line(invocation.with_context(error.message))}", file=sys.stderr)
    if invocation.passes_status and error.status < errors.TIMED_OUT:
        return errors.COULD_NOT_RUN  # lower statuses belong to the container's command
    return error.status
