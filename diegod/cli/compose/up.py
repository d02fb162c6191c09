"""`diegod compose up`: deploys a project, and by default stays attached to its logs."""

import asyncio
import math
import shlex
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from typing import Annotated

import typer

from diegod.cli.compose.deploying import deploy_and_print
from diegod.cli.compose.group import ProjectFlags, ServicesArgument, app
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import INTERRUPTED, USAGE, CliError
from diegod.cli.terminal.log_lines import LogStyle
from diegod.cli.terminal.output import prefixed
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.compose.control import stop_services
from diegod.deploy.compose.deployed import deployed_project
from diegod.deploy.compose.deployment import DeployOptions
from diegod.deploy.compose.health_wait import wait_until_healthy
from diegod.deploy.compose.logs import prefix_width, project_source
from diegod.deploy.compose.selected_project import loaded_model, selected_project
from diegod.deploy.compose.without_docker import commands_without_docker
from diegod.deploy.logs.follower import LogFollower
from diegod.deploy.logs.selection import LogSelection
from diegod.models import limits
from diegod.models.hints.printable import one_line
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.compose.project import ComposeProject
from diegod.v1.definition_pb2 import LrpDefinition

_COMMAND = "diegod compose up"

StrictOption = Annotated[
    bool,
    typer.Option(
        "--strict/--no-strict",
        help="Reject a project that is likely to break because it would not behave as under "
        "Docker. --no-strict only warns.",
    ),
]
NoDepsOption = Annotated[
    bool, typer.Option("--no-deps", help="Do not deploy the services that it depends on.")
]


class PullPolicy(StrEnum):
    MISSING = "missing"
    ALWAYS = "always"


@dataclass(frozen=True)
class UpFlags:
    build: Annotated[
        bool | None,
        typer.Option(
            "--build/--no-build",
            help="Build the images that have a `build` section, or use those that were built last "
            "(default: build, unless the service's `image` can be pulled).",
        ),
    ] = None
    pull: Annotated[
        PullPolicy,
        typer.Option("--pull", help="With `always`, use the newest image of each tag."),
    ] = PullPolicy.MISSING
    force_recreate: Annotated[
        bool,
        typer.Option("--force-recreate", help="Replace containers even if nothing has changed."),
    ] = False
    remove_orphans: Annotated[
        bool,
        typer.Option("--remove-orphans", help="Remove the services that are not in the file."),
    ] = False
    strict: StrictOption = True
    grant: Annotated[
        bool,
        typer.Option(
            "--grant",
            help="Grant the host access that the project needs, and create its external volumes. "
            "Without this option, the command asks on a terminal.",
        ),
    ] = False
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Show the changes without making them.")
    ] = False
    prefix: Annotated[
        str | None,
        typer.Option(
            "--prefix",
            metavar="TEXT",
            help="Add this prefix to each LRP and task name (default: the prefix with which the "
            "project is deployed). Within the project, services still answer to their plain names.",
        ),
    ] = None

    def words(self) -> list[str]:
        """Return the flags that apply to any selection of services."""
        given = {
            "--build": self.build,
            "--no-build": self.build is False,
            "--pull=always": self.pull is PullPolicy.ALWAYS,
            "--remove-orphans": self.remove_orphans,
            "--grant": self.grant,
            "--dry-run": self.dry_run,
            f"--prefix={self.prefix}": self.prefix is not None,
        }
        return [flag for flag, is_set in given.items() if is_set]


@verb(app, "up", common="-d --wait --build --remove-orphans --grant --dry-run")
async def up(
    session: Session,
    project: ProjectFlags,
    flags: UpFlags,
    services: ServicesArgument = None,
    detach: Annotated[
        bool, typer.Option("-d", "--detach", help="Exit when the services are running.")
    ] = False,
    wait: Annotated[
        bool, typer.Option("--wait", help="Exit when the services are healthy. Implies -d.")
    ] = False,
    wait_timeout: Annotated[
        float,
        duration_option(
            "--wait-timeout",
            "Fail if the services are not healthy this long after they started (default: no "
            "limit). A number without a unit is in seconds.",
            bare_unit="s",
        ),
    ] = 0,
    no_deps: NoDepsOption = False,
    scale: Annotated[
        list[str] | None,
        typer.Option(
            "--scale", metavar="SERVICE=N", help="Run N replicas of this service (repeatable)."
        ),
    ] = None,
    yes: Annotated[bool, typer.Option("-y", "--yes", hidden=True)] = False,
    quiet_pull: Annotated[bool, typer.Option("--quiet-pull", hidden=True)] = False,
) -> int:
    """Create or update the project's services.

    The command changes only the services that differ, starts those that are stopped, and waits
    until they are running. Without -d it then prints their logs, and Ctrl-C stops the services.

    Examples:
        # Deploy the project in the background
        diegod compose up -d

        # Update one service, and leave the others as they are
        diegod compose up -d --no-deps web

        # Update to the newest images
        diegod compose pull && diegod compose up -d
    """
    model = await loaded_model(session, project.options(services, with_dependencies=not no_deps))
    selected = selected_project(model)
    _scale(selected, scale or [])
    words = ["-d"] * detach + ["--wait"] * wait + ["-y"] * yes + flags.words()
    words += ["--wait-timeout", f"{math.ceil(wait_timeout)}"] * bool(wait_timeout)
    # A suggested command also names the dependencies of `services`, which must not be replaced.
    words += ["--force-recreate"] * (flags.force_recreate and not services)
    command_line = partial(_command_line, words, scale or [])
    alternatives = commands_without_docker(model, selected, session.environ, command_line)
    options = DeployOptions(
        command=_COMMAND,
        prefix=flags.prefix,
        strict=flags.strict,
        remove_orphans=flags.remove_orphans,
        dry_run=flags.dry_run,
        build=flags.build is not False,
        pull_first=flags.build is None,
        pull_always=flags.pull is PullPolicy.ALWAYS,
        force_recreate=(services or model.selected) if flags.force_recreate else (),
        approve=partial(_is_approved, session, flags, asks=not yes),
        alternatives=[*alternatives] if flags.strict else (),
    )
    began_at = session.clock.wall()
    await deploy_and_print(session, selected, options)
    if flags.dry_run:
        return 0
    if wait:
        await wait_until_healthy(
            session, model.name, model.selected, wait_timeout, model.options.command
        )
    if wait or detach:
        return 0
    return await _attach(session, model.name, [*(services or model.selected)], began_at)


def _command_line(
    flags: list[str], scale: list[str], options: ComposeOptions, no_strict: bool
) -> str:
    names = options.services
    words = flags + ["--no-strict"] * no_strict + ["--no-deps"] * (not options.with_dependencies)
    words += (f"--scale={each}" for each in scale if not names or each.partition("=")[0] in names)
    return f"{options.command} up {shlex.join([*words, *names])}"


def _is_approved(session: Session, flags: UpFlags, needs: Sequence[str], *, asks: bool) -> bool:
    """Whether the user agrees to add the missing prerequisites.

    The flag --yes does not apply here, because a grant can give control of a machine.
    """
    if not flags.grant and not (asks and sys.stdin.isatty() and not flags.dry_run):
        return False
    lines = "\n".join(["The project needs:", *(f"  {one_line(each)}" for each in needs)])
    if flags.grant:
        session.say(lines)
    return flags.grant or typer.confirm(f"{lines}\nAdd these?", err=True)


def _scale(project: ComposeProject, given: list[str]) -> None:
    definitions = {each.name: each.definition for each in project.services}
    for text in given if definitions else ():
        name, _, count = text.partition("=")
        if not (count.isascii() and count.isdigit() and len(count) < 10):
            raise CliError(f'--scale: "{text[:60]}" is not SERVICE=NUMBER', USAGE)
        if int(count) > limits.INSTANCES_MAX:
            raise CliError(f"--scale: the maximum is {limits.INSTANCES_MAX} replicas", USAGE)
        definition = definitions.get(name)
        if not isinstance(definition, LrpDefinition):
            what = "is not among the selected services" if definition is None else "is a job"
            raise CliError(f"--scale: {name[:60]} {what}", USAGE)
        if definition.HasField("autoscale"):
            raise CliError(f"--scale: {name[:60]} is autoscaled. Use diegod lrp scale", USAGE)
        definition.instances = int(count)


async def _attach(session: Session, project: str, services: list[str], since: float) -> int:
    """Print the logs until the services are gone. The first Ctrl-C stops them."""
    session = replace(session, shares_screen=True)
    loop, interrupted = asyncio.get_running_loop(), asyncio.Event()
    async with session.client() as client:
        deployed = (await deployed_project(client, project)).only(services)
        output = LogFollower(
            session, client, prefixed(LogStyle(prefix_width(deployed))), LogSelection(since=since)
        )
        source = project_source(deployed)
        with suppress(NotImplementedError, RuntimeError, ValueError):  # not on the main thread
            loop.add_signal_handler(signal.SIGINT, interrupted.set)
        session.say("attached to the logs. Ctrl-C stops the services; use -d to leave them running")
        following = asyncio.create_task(output.follow(source.scopes, source.tasks))
        waiting = asyncio.create_task(interrupted.wait())
        try:
            await asyncio.wait((following, waiting), return_when=asyncio.FIRST_COMPLETED)
            with suppress(NotImplementedError, RuntimeError, ValueError):
                loop.remove_signal_handler(signal.SIGINT)
            if not interrupted.is_set():
                following.result()
                return 0
            session.say("stopping the services; press Ctrl-C again to stop waiting")
            await stop_services(session, session.patient(client), deployed, _COMMAND)
            return INTERRUPTED
        finally:
            following.cancel()
            waiting.cancel()
            await asyncio.gather(following, waiting, return_exceptions=True)
