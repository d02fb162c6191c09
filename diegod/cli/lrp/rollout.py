"""`diegod lrp restart|stop|start|pause|resume|promote|rollback|history|retire`.

These commands control an LRP's rolling updates and versions without editing its definition.
"""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.lrp.data_loss import confirm_data_loss
from diegod.cli.lrp.group import (
    DetachOption,
    DetachStopOption,
    NameArgument,
    RefArgument,
    app,
    print_changed,
    wait_and_print,
)
from diegod.cli.terminal.errors import NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.documents.lrps import store
from diegod.deploy.lookup.refs import split_instance
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.lrp_control import control, roll, roll_back_lrp, stop_lrp
from diegod.deploy.waiting.lrps import (
    wait_until_replaced,
    was_running,
)
from diegod.models.definitions.image_reference import registry_image, without_digest
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import instance_ref
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import LrpVersion
from diegod.views.lrp_versions import diff_lines, version_view

if TYPE_CHECKING:
    from diegod.client.lrps import Verb


async def _roll(session: Session, name: str, asked: "Verb.ValueType", *, detach: bool) -> None:
    async with session.client() as client:
        desired = await roll(session, client, name, asked, detach=detach)
    print_changed(session, [desired])


async def _confirm(session: Session, name: str, command: str) -> None:
    async with session.client() as client:
        found = await find_lrp(client, name, command)
        await confirm_data_loss(session, client, found.desired_lrp)


@verb(app, "restart", finds_names=True)
async def restart(
    session: Session,
    name: NameArgument,
    pull: Annotated[
        bool, typer.Option("--pull", help="Check the registry for a newer image with the same tag.")
    ] = False,
    detach: DetachOption = False,
) -> None:
    """Replace all instances of an LRP (rolling restart).

    The new instances have the same definition, and follow the LRP's update policy.

    Examples:
        # Restart with the newest image of the same tag
        diegod lrp restart web --pull
    """
    await _confirm(session, name, "diegod lrp restart")
    if pull and await _run_newer_image(session, name, detach=detach):
        return
    await _roll(session, name, ControlLrpRequest.RESTART, detach=detach)


async def _run_newer_image(session: Session, name: str, *, detach: bool) -> bool:
    """Roll out the newer image of the LRP's tag. Return whether there was one."""
    command = "diegod lrp restart --pull"
    async with session.client() as client:
        before = (await find_lrp(client, name, command)).desired_lrp
        definition = LrpDefinition()
        definition.CopyFrom(before.definition)
        if registry_image(definition.rootfs) is None:
            raise CliError(
                f"--pull needs a registry image, but {name} runs {definition.rootfs}", USAGE
            )
        definition.rootfs = await client.images.resolve(
            without_digest(definition.rootfs), domain=definition.domain
        )
        if definition.rootfs == before.definition.rootfs:
            session.say(f"{without_digest(definition.rootfs)} is up to date")
            return False
        definition.instances = latest_instances(before)
        revision = before.provenance.revision
        stored = [await store(session, client, definition, at=revision, cause=command)]
        await wait_and_print(session, client, stored, detach=detach)
    return True


@verb(app, "start", finds_names=True)
async def start(session: Session, name: NameArgument, detach: DetachOption = False) -> None:
    """Start a stopped LRP."""
    await _roll(session, name, ControlLrpRequest.START, detach=detach)


@verb(app, "resume", finds_names=True)
async def resume(session: Session, name: NameArgument, detach: DetachOption = False) -> None:
    """Resume a paused rolling update."""
    await _roll(session, name, ControlLrpRequest.RESUME, detach=detach)


@verb(app, "promote", finds_names=True)
async def promote(session: Session, name: NameArgument, detach: DetachOption = False) -> None:
    """Approve the canaries and update the remaining instances."""
    await _roll(session, name, ControlLrpRequest.PROMOTE, detach=detach)


@verb(app, "rollback", finds_names=True)
async def rollback(
    session: Session,
    name: NameArgument,
    to: Annotated[
        int,
        typer.Option(
            "--to",
            metavar="VERSION",
            min=0,
            help="Version to roll back to; 0 means the last stable one with another definition.",
        ),
    ] = 0,
    detach: DetachOption = False,
) -> None:
    """Roll back an LRP to an earlier version.

    The earlier definition is rolled out as a new version. `lrp history` lists the versions. If a
    new version still waits for its dependencies, the command discards it; without --to, it does
    nothing else. Routes retain their basic authentication and allow-lists.

    Examples:
        # Roll back to the previous stable definition, skipping restarts
        diegod lrp rollback web

        # Roll back to a specific version
        diegod lrp history web
        diegod lrp rollback web --to 3
    """
    await _confirm(session, name, "diegod lrp rollback")
    async with session.client() as client:
        desired = await roll_back_lrp(session, client, name, to, detach=detach)
    print_changed(session, [desired])


@verb(app, "pause", finds_names=True)
async def pause(session: Session, name: NameArgument) -> None:
    """Pause a rolling update.

    Use `lrp resume` to continue it.
    """
    async with session.client() as client:
        desired = (await control(client, name, ControlLrpRequest.PAUSE)).desired_lrp
    guid = desired.process_guid
    what = f"the rollout of version {desired.version} is paused"
    session.say(f"{guid}: {what}. To continue: diegod lrp resume {guid}")
    print_changed(session, [desired])


@verb(app, "stop", finds_names=True)
async def stop(session: Session, name: NameArgument, detach: DetachStopOption = False) -> None:
    """Stop all instances of an LRP without removing it.

    Use `lrp start` to run it again. Files that its containers wrote outside of volumes are deleted.
    """
    await _confirm(session, name, "diegod lrp stop")
    async with session.client() as client:
        desired = await stop_lrp(session, client, name, detach=detach)
    print_changed(session, [desired])


@verb(app, "retire", finds_names=True)
async def retire(
    session: Session,
    ref: Annotated[str, typer.Argument(metavar="NAME/INDEX", help="Instance, such as web/0.")],
    detach: DetachOption = False,
) -> None:
    """Replace one instance of an LRP.

    If the instance is running, its replacement starts before it is stopped.
    """
    name, index = split_instance(ref)
    if index is None:
        raise CliError(f"specify an instance, such as: diegod lrp retire {name}/0", USAGE)
    async with session.client() as client:
        desired = (await find_lrp(client, name, "diegod lrp retire")).desired_lrp
        await confirm_data_loss(session, client, desired)
        row = await client.lrps.retire(desired.process_guid, index, "diegod lrp retire")
        what = (
            "is being replaced" if was_running(row) else "was not running, and is being restarted"
        )
        session.say(f"{instance_ref(row)} {what}")
        if not detach:
            await wait_until_replaced(session, client, desired, row)
    print_changed(session, [desired])


@verb(app, "history", finds_names=True)
async def history(
    session: Session,
    name: RefArgument,
    diff: Annotated[
        tuple[int, int] | None,
        typer.Option("--diff", metavar="A B", help="Show the changes from version A to version B."),
    ] = None,
) -> None:
    """List an LRP's versions and their outcomes, newest first.

    Examples:
        # Show what changed between two versions
        diegod lrp history web --diff 2 3
    """
    async with session.client() as client:
        guid = (await find_lrp(client, name)).desired_lrp.process_guid
        versions = list((await client.lrps.history(guid)).versions)
    if diff is None:
        print_rows(session, version_view(session.clock.wall()), versions)
        return
    old, new = (_version(versions, guid, number) for number in diff)
    if session.output in (Output.JSON, Output.YAML):
        print_rows(session, version_view(0, form=lambda each: json_form(each)), [old, new])
        return
    for line in diff_lines(old, new):
        print(line)


def _version(versions: list[LrpVersion], guid: str, number: int) -> LrpVersion:
    for each in versions:
        if each.version == number:
            return each
    known = ", ".join(str(each.version) for each in reversed(versions))
    raise CliError(f"version {number} of {guid} not found. Stored versions: {known}", NOT_FOUND)
