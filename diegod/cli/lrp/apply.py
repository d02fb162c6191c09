"""`diegod lrp run|update`: the commands that set an LRP's definition."""

import asyncio
from contextlib import suppress
from typing import Annotated

import typer

from diegod.cli.definition.flags import DEFAULT_ROOTFS
from diegod.cli.lrp.data_loss import confirm_data_loss
from diegod.cli.lrp.group import DetachOption, NameArgument, app, wait_and_print
from diegod.cli.lrp.lrp_flags import LrpFlags
from diegod.cli.lrp.removal_flags import RemovalFlags
from diegod.cli.lrp.route_flags import lead_to_exposed_port
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.help import NameThenOptions
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import WorkDomainOption, verb
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.checks.replacement import lost_settings
from diegod.deploy.checks.route_warnings import lost_options
from diegod.deploy.documents.bindings import add_bindings
from diegod.deploy.documents.lrps import store
from diegod.deploy.lookup.workloads import find_lrp, stored_lrp
from diegod.deploy.single_container import warn_of_unsaved_data
from diegod.models.definitions.in_place import changed_in_place
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.network.routes import route_name
from diegod.models.network.traffic_rules import no_stable_instance
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

#: With --detach, the image can still be downloading.
_IMAGE_TIMEOUT_S = 5.0


@verb(
    app,
    "run",
    cls=NameThenOptions,
    runs_a_program=True,
    common="--image -n -e -m -v -p --route --check -d",
)
async def run(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the LRP.")],
    flags: LrpFlags,
    domain: WorkDomainOption = None,
    detach: DetachOption = False,
    yes: YesOption = False,
) -> None:
    """Create or replace an LRP, and wait until it is running.

    If an LRP with this name exists, its whole definition is replaced, but its routes retain their
    basic authentication and allow-lists. The command prints what it would remove, and asks for
    confirmation on a terminal. To change only some fields, use `lrp update`.

    Examples:
        # Run three replicas of nginx
        diegod lrp run web --image nginx:1.27 --replicas 3 -p 80

        # Add a health check and an ingress route
        diegod lrp run web --image nginx:1.27 -p 80 --check http:80/ --route www.example.com

        # Run a command with a persistent volume and a memory limit
        diegod volume create cache --size 1g
        diegod lrp run cache --image redis:7 -v cache:/data -m 512 -p 6379 -- --appendonly yes
    """
    definition = LrpDefinition(process_guid=name, instances=1, rootfs=DEFAULT_ROOTFS)
    flags.apply(definition, session)
    definition.domain = session.domain(domain)
    await lead_to_exposed_port(session, definition)
    admitted(definition)
    async with session.client() as client:
        await require_grants(client, [definition], session.cli)
        await add_bindings(session, client, [definition])
        found = await stored_lrp(client, definition)
        before = found.desired_lrp if found and not found.desired_lrp.removing else DesiredLrp()
        for route in flags.routes.retain_protection(definition, before.definition.routes):
            session.say(
                f"{route_name(route)} stays protected. To change that, use diegod route set --unset"
            )
        for line in lost_options(before.definition.routes, definition.routes):
            session.say(line)
        if before.process_guid and (lost := [*lost_settings(before, definition)]):
            session.say(f"{name} exists, and replacing it removes: {', '.join(lost)}")
            question = f"Replace {name}? To change only some settings, use diegod lrp update"
            if not is_agreed(question, yes=yes):
                raise CliError("nothing was stored")
        revision = before.provenance.revision or None
        stored = [await store(session, client, definition, at=revision, cause="diegod lrp run")]
        flags.update_policy.report_ignored(definition, session)
        try:
            await wait_and_print(session, client, stored, detach=detach)
        except DeployError as error:
            if error.reason is Reason.FAILED and (hint := flags.workload.program.image_hint()):
                raise DeployError(error.reason, f"{error.message}. {hint}", error.details) from None
            raise
        with suppress(DomainError, TimeoutError):  # the LRP is stored, so the command has succeeded
            async with asyncio.timeout(_IMAGE_TIMEOUT_S):
                await warn_of_unsaved_data(session, client, stored[0])


@verb(
    app,
    "update",
    cls=NameThenOptions,
    runs_a_program=True,
    finds_names=True,
    common="--image -n -e --env-rm -m --route -d",
)
async def update(
    session: Session,
    name: NameArgument,
    flags: LrpFlags,
    removals: RemovalFlags,
    annotation: Annotated[
        str | None,
        typer.Option("--annotation", metavar="TEXT", help="Free-form note to store with the LRP."),
    ] = None,
    detach: DetachOption = False,
) -> None:
    """Change an LRP's settings with a rolling update.

    Settings that you do not pass stay as they are; the defaults below apply only to `lrp run`.

    A repeatable flag adds an entry, or replaces the entry with the same name, path or port. The
    --*-rm flags remove entries. --check replaces all liveness checks. COMMAND and --entrypoint
    are replaced together.

    The instances are replaced according to the LRP's update policy. Changes that do not affect
    the containers, such as routes, restart nothing.

    To change only the number of instances, use `lrp scale`. To replace the whole definition from
    a file, use `diegod apply`.

    Examples:
        # Roll out a new image
        diegod lrp update web --image nginx:1.28

        # Add a host name, and set an environment variable
        diegod lrp update web --route shop.example.com -e LOG_LEVEL=debug

        # Send 5% of the requests to one canary instance, then update the others
        diegod lrp update web --image nginx:1.29 --canaries 1 --canary-percent 5
        diegod lrp promote web
    """
    async with session.client() as client:
        before = (await find_lrp(client, name, "diegod lrp update")).desired_lrp
        new = LrpDefinition()
        new.CopyFrom(before.definition)
        new.instances = latest_instances(before)
        removals.apply(new)
        flags.apply(new, session)
        removals.remove_variables(new)
        if annotation is not None:
            new.annotation = annotation
        if not removals.port_rm:  # otherwise this could add the removed port again
            await lead_to_exposed_port(session, new)
        admitted(new)
        if flags.update_policy.canary_percent and (why := no_stable_instance(new)):
            raise CliError(f"--canary-percent: {why}", USAGE)
        await require_grants(client, [new], session.cli)
        if changed_in_place(before.definition, new) is None:
            await confirm_data_loss(session, client, before)
        revision = before.provenance.revision
        stored = await store(
            session, client, new, at=revision, cause="diegod lrp update", removes_routes=True
        )
        flags.update_policy.report_ignored(new, session)
        await wait_and_print(session, client, [stored], detach=detach)
