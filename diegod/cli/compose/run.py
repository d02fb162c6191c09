"""`diegod compose run`: runs a one-off command with a service's image, environment and mounts."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Annotated

import typer

from diegod.cli.compose.deploying import deploy_and_print
from diegod.cli.compose.execute import ServiceArgument
from diegod.cli.compose.group import LongProjectFlags, app
from diegod.cli.compose.up import NoDepsOption, StrictOption
from diegod.cli.container_access.exec_flags import ExecFlags
from diegod.cli.task.submit import submit_task
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.tty_flags import InteractiveOption, NoTtyOption, TtyOption, wants_terminal
from diegod.cli.terminal.verbs import verb
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.compose.deployment import DeployOptions, prepare_one_off
from diegod.deploy.compose.health_wait import wait_until_healthy
from diegod.deploy.compose.selected_project import loaded_model, selected_project
from diegod.specs.compose.one_off import RunOverrides, healthy_dependencies, one_off_task
from diegod.world import RandomIds

_COMMAND = "diegod compose run"


@dataclass(frozen=True)
class RunFlags:
    entrypoint: Annotated[
        str | None,
        typer.Option("--entrypoint", metavar="COMMAND", help="Replace the image's entrypoint."),
    ] = None
    name: Annotated[
        str,
        typer.Option("--name", metavar="NAME", help="Name of the task (default: a generated one)."),
    ] = ""
    remove: Annotated[
        bool, typer.Option("--rm", help="Delete the task's record when it finishes.")
    ] = False
    detach: Annotated[
        bool,
        typer.Option("-d", "--detach", help="Run in the background and print the task's name."),
    ] = False
    build: Annotated[
        bool, typer.Option("--build", help="Build the image even if it was built before.")
    ] = False
    no_deps: NoDepsOption = False
    strict: StrictOption = True
    no_tty: NoTtyOption = False
    interactive: InteractiveOption = False
    tty: TtyOption = False
    publish: Annotated[list[str] | None, typer.Option("-p", "--publish", hidden=True)] = None
    service_ports: Annotated[bool, typer.Option("-P", "--service-ports", hidden=True)] = False


@verb(app, "run", runs_a_program=True)
async def run(
    session: Session,
    project: LongProjectFlags,
    flags: RunFlags,
    process: ExecFlags,
    service: ServiceArgument,
    command: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[COMMAND]", help="Command and arguments (default: the service's command)."
        ),
    ] = None,
) -> int:
    """Run a one-off command in a new container of a service.

    The services that it depends on are deployed first. The container is a task with the service's
    image, environment and volumes, but without its ports. Standard input is forwarded. The exit
    statuses are those of `diegod task run`.

    Examples:
        # Run a migration
        diegod compose run --rm web python manage.py migrate
    """
    session.invocation.passes_status = not flags.detach
    if flags.publish or flags.service_ports:
        raise CliError("a one-off container cannot publish ports. Use diegod compose up", USAGE)
    overrides = RunOverrides(
        guid=flags.name or f"{service[:40]}-run-{RandomIds().new_id()[:8]}",
        command=_without_separator(command or []),
        entrypoint=_words(flags.entrypoint),
        user=process.user,
        working_dir=process.workdir,
        environment=process.variables(session),
    )
    selection = project.options([service], with_dependencies=not flags.no_deps)
    model = await loaded_model(session, selection)
    options = DeployOptions(
        command=_COMMAND,
        strict=flags.strict,
        build=flags.build,
        pull_first=not flags.build,
        build_missing=True,
    )
    own = selected_project(model, [service])
    as_task = partial(one_off_task, overrides=overrides)
    task = await prepare_one_off(session, own, options, as_task)
    task.standard_input = not flags.detach
    task.terminal = not flags.detach and wants_terminal(no_tty=flags.no_tty)
    admitted(task)
    if others := [each for each in model.selected if each != service]:
        again = await loaded_model(session, selection)  # a conversion adds to its model's log
        await deploy_and_print(session, selected_project(again, others), options)
        await wait_until_healthy(
            session, model.name, healthy_dependencies(own.services[0]), 0, model.options.command
        )
    if flags.detach:
        return await submit_task(session, task, cause=_COMMAND)
    from diegod.cli.definition.attached import run_attached

    return await run_attached(session, task, remove=flags.remove)


def _without_separator(command: Sequence[str]) -> Sequence[str]:
    return command[1:] if command and command[0] == "--" else command


def _words(entrypoint: str | None) -> list[str] | None:
    try:
        return None if entrypoint is None else shlex.split(entrypoint)
    except ValueError as error:
        raise CliError(f"--entrypoint: {str(error).lower()}", USAGE) from None
