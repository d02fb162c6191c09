"""`diegod run`: runs one image, as a task or with -d as a service. The flags are Docker's."""

import os
import sys
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.definition.container_flags import ContainerFlags
from diegod.cli.definition.flags import EnvironmentFlags, memory_of
from diegod.cli.definition.mount_flags import MountFlags
from diegod.cli.definition.network_flags import NetworkFlags
from diegod.cli.definition.program import ProgramFlags
from diegod.cli.definition.secret_flags import SecretFlags
from diegod.cli.lrp.group import wait_and_print
from diegod.cli.lrp.route_flags import lead_to_exposed_port
from diegod.cli.shortcuts.run_flags import ServiceFlags
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import EXPECTED, USAGE, CliError
from diegod.cli.terminal.other_tools import equivalent, is_heroku_run
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.documents.lrps import store
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.single_container import (
    add_image_volumes,
    create_missing_volumes,
    generated_name,
    set_default_limits,
)
from diegod.models.definitions.image_reference import from_flag, full_name
from diegod.models.validation.admission import Work
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client

_COMMAND = "diegod run"
app = single()


@dataclass(frozen=True, kw_only=True)
class SharedRunFlags:
    """The flags that a task and a service share."""

    memory: Annotated[
        str,
        typer.Option("-m", "--memory", metavar="SIZE", help="Memory limit (default: none)."),
    ] = ""
    entrypoint: Annotated[
        str | None,
        typer.Option("--entrypoint", metavar="PATH", help="Override the image's entrypoint."),
    ] = None
    label: Annotated[
        list[str] | None,
        typer.Option("-l", "--label", metavar="NAME=VALUE", help="Add a label (repeatable)."),
    ] = None
    stop_signal: Annotated[
        str,
        typer.Option("--stop-signal", metavar="NAME", help="Signal that stops the container."),
    ] = ""
    stop_timeout_ms: Annotated[
        int | None,
        duration_option(
            "--stop-timeout",
            "Time between the stop signal and KILL (default: 10s).",
            unit="ms",
            bare_unit="s",
        ),
    ] = None
    environment: EnvironmentFlags
    secrets: SecretFlags
    mounts: MountFlags
    networking: NetworkFlags
    container: ContainerFlags

    def apply(self, definition: Work, session: Session, image: str, command: list[str]) -> None:
        ProgramFlags(command, image, entrypoint=self.entrypoint).apply(definition)
        definition.container.allow_new_privileges = True
        self.environment.apply(definition, session)
        for group in (self.secrets, self.mounts, self.networking, self.container):
            group.apply(definition)
        for mount in definition.volume_mounts:
            if mount.host_folder.startswith("."):
                mount.host_folder = os.path.abspath(mount.host_folder)
                session.say(f"note: {mount.host_folder} is mounted from the cell, and not uploaded")
        definition.metric_tags.update(dict(e.partition("=")[::2] for e in self.label or ()))
        definition.stop_signal = self.stop_signal.upper().removeprefix("SIG")
        if self.stop_timeout_ms is not None:
            definition.stop_timeout_ms = self.stop_timeout_ms
        if self.memory and (limit_mb := memory_of(self.memory)):
            definition.memory_mb = limit_mb


@verb(app, "run", runs_a_program=True, common="-d --name --rm -i -t -e -v -p --route -m")
async def run(
    session: Session,
    image: Annotated[str, typer.Argument(metavar="IMAGE", help="Image, such as nginx:1.27.")],
    command: Annotated[
        list[str] | None,
        typer.Argument(metavar="[COMMAND]", help="Command and arguments (default: the image's)."),
    ] = None,
    *,
    detach: Annotated[
        bool, typer.Option("-d", "--detach", help="Run it as a service, and print its name.")
    ] = False,
    name: Annotated[
        str, typer.Option("--name", metavar="NAME", help="Name (default: a generated one).")
    ] = "",
    remove: Annotated[
        bool, typer.Option("--rm", help="Delete the task's record when it finishes.")
    ] = False,
    interactive: Annotated[
        bool, typer.Option("-i", "--interactive", help="Keep standard input open.")
    ] = False,
    tty: Annotated[
        bool, typer.Option("-t", "--tty", help="Allocate a terminal. Use -it for a shell.")
    ] = False,
    domain: Annotated[
        str | None,
        typer.Option(
            "--domain", metavar="DOMAIN", help="Domain (namespace) to use (default: the context's)."
        ),
    ] = None,
    flags: SharedRunFlags,
    service: ServiceFlags,
) -> int:
    """Run one image: once, or with -d as a service.

    The options mean what those of docker run do, and come before IMAGE. Without -d, the container
    is a task: the command prints its output and exits with its status, or with 125 if it could not
    run. A service is restarted after a crash, in a new container. Only its volumes retain data,
    and each VOLUME of the image gets one. Change it with `diegod lrp update`.

    Examples:
        # Open a shell
        diegod run -it --rm alpine:3 sh

        # Run a web server, with a volume
        diegod run -d --name web -p 8080:80 -v site:/usr/share/nginx/html nginx:1.27
    """
    session.invocation.passes_status = True
    words = [image, *(command or ())]
    is_habit = flags.entrypoint is None and not flags.mounts.mount and is_heroku_run(words)
    if is_habit and not await _is_imported(session, image):
        context = ("--context", session.context) if session.context else ()
        why = f"run starts an image (if {image} is one, write {image}:latest)"
        raise CliError(f"{why}. For an app, use {equivalent([*context, 'run', *words])}", USAGE)
    suffix = RandomIds().new_id()[:8]
    definition: Work
    if detach:
        definition = LrpDefinition(process_guid=name or generated_name(from_flag(image), suffix))
        definition.container.tty, definition.container.keep_stdin_open = tty, interactive
    elif flag := service.first_given():
        raise CliError(f"{flag} applies only to a service. Add -d", USAGE)
    elif interactive and tty and not sys.stdin.isatty():
        raise CliError("standard input is not a terminal. Remove -t", USAGE)
    else:  # its own guid lets the next task have the same name
        guid = generated_name(name or from_flag(image), suffix)
        definition = TaskDefinition(
            task_guid=guid, name=name, standard_input=interactive, terminal=tty
        )
    definition.domain = session.domain(domain) or DEFAULT_DOMAIN
    flags.apply(definition, session, image, _without_separator(command or []))
    if isinstance(definition, LrpDefinition):
        service.apply(definition)
        await lead_to_exposed_port(session, definition)
    admitted(definition)
    async with session.client() as client:
        await set_default_limits(client, definition)
        await require_grants(client, [definition], session.cli)
        if isinstance(definition, LrpDefinition):
            await _run_service(session, client, definition, remove=remove)
            return 0
        await create_missing_volumes(session, client, definition, _COMMAND)
    from diegod.cli.definition.attached import run_attached

    return await run_attached(session, definition, remove=remove, cause=_COMMAND)


def _without_separator(command: list[str]) -> list[str]:
    return command[1:] if command[:1] == ["--"] else command


async def _is_imported(session: Session, image: str) -> bool:
    with suppress(*EXPECTED):  # the hint needs no cluster
        async with session.client() as client:
            images = await client.imported_images.list()
        return any(full_name(image) in each.names for each in images)
    return False


async def _run_service(
    session: Session, client: "Client", lrp: LrpDefinition, *, remove: bool
) -> None:
    name = lrp.process_guid
    ref = name if lrp.domain == (client.domain or DEFAULT_DOMAIN) else f"{name} -d {lrp.domain}"
    removal = f"{session.cli} lrp rm {ref}"
    found = await or_none(client.lrps.find(name, lrp.domain))
    if found is not None and found.desired_lrp.domain == lrp.domain:
        fix = f"Change it with {session.cli} lrp update {ref}, or remove it with {removal}"
        raise CliError(f"the service {name} already exists. {fix}")
    if remove:
        session.say(f"--rm does not apply to a service. Remove it with {removal}")
    await add_image_volumes(session, client, lrp, RandomIds().new_id())
    await create_missing_volumes(session, client, lrp, _COMMAND)
    stored = await store(session, client, lrp, at=0, cause=_COMMAND)
    if session.output in (Output.TABLE, Output.WIDE):
        print(name, flush=True)
    await wait_and_print(session, client, [stored], detach=False)
