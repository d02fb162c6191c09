"""`diegod app rm`: removes an app."""

import asyncio
from typing import Annotated

import typer

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.lrp.group import DetachStopOption
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, REFUSED, CliError
from diegod.cli.terminal.render import print_row
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.lookup.apps import find_app, processes, usable_release
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.models.errors import DomainError, Reason
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.json_form import json_form
from diegod.status.workload_texts import instances_text
from diegod.v1.record_pb2 import App
from diegod.views.tables import RecordView

_VIEW: RecordView[App] = RecordView(columns=[], name=lambda row: row.name, form=json_form)


@verb(app, "rm", finds_names=True)
async def rm(
    session: Session,
    name: AppArgument = "",
    yes: YesOption = False,
    force: Annotated[
        bool, typer.Option("--force", help="Also remove the app while it is being deployed.")
    ] = False,
    detach: DetachStopOption = False,
) -> int:
    """Remove an app with its releases, processes and schedules.

    Volumes, secrets and databases remain, except the databases that were created for an expiring
    copy. The app's database roles are disabled. Asks for confirmation on a terminal.
    To free the disk space of its releases now: diegod image prune

    Examples:
        # Remove a preview from a pipeline
        diegod app rm pr-42 --yes --force
    """
    from diegod.deploy.apps.expiring_databases import remove_expired  # slow to import
    from diegod.deploy.databases.app_roles import revoke_unused

    async with session.client() as client:
        found = await find_app(client, app_name(name))
        name, domain = found.app.name, found.app.domain
        count = instances_text(sum(lrp.instances for lrp in processes(found.lrps).values()))
        config = usable_release(found).config
        is_expiring = (
            found.app.HasField("expires_at") and config.is_copy and config.manifest.databases
        )
        parts = "releases and previews" if found.app.is_connected else "releases"
        parts += " and the databases that were created for it" if is_expiring else ""
        question = f"Remove app {name} in domain {domain} ({count}), with all its {parts}?"
        if not is_agreed(question, yes=yes):
            session.say("nothing was removed")
            return FAILED
        try:
            await client.apps.remove(name, domain=domain, force=force, cause="diegod app rm")
        except DomainError as error:
            if error.reason is not Reason.LOCK_COLLISION:
                raise
            fix = "Wait until that has finished, or add --force"
            raise CliError(f"{error.message}. {fix}", REFUSED) from None
        session.say(f"app {name} is removed")
        if found.app.is_connected:
            session.say(
                "it is disconnected from its repository, and its previews are being removed"
            )
        if volumes := sorted({use.volume for lrp in found.lrps for use in lrp.needs.volumes}):
            session.say(f"its volumes remain: {', '.join(volumes)}. See diegod volume rm")
        if (databases := app_bindings(config, name)) and not is_expiring:
            session.say(f"its databases remain: {', '.join(databases)}. See diegod db rm")
        if databases and detach:
            session.say(f"to disable its role after it has stopped: diegod db unbind NAME {name}")
        if not detach:
            waits = (wait_until_gone(session, client, lrp, removed=True) for lrp in found.lrps)
            await asyncio.gather(*waits)
            await revoke_unused(session, client, domain, name)
        if is_expiring and not detach:
            await remove_expired(session, client, domain)
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, _VIEW, found.app)
    return 0
