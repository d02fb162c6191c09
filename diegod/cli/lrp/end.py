"""`diegod lrp rm`: removes LRPs."""

import asyncio
from typing import Annotated

import typer

from diegod.cli.lrp.group import DetachStopOption, app, print_changed
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.models.network.workload_names import name_of
from diegod.status.workload_texts import instances_text


@verb(app, "rm", finds_names=True)
async def rm(
    session: Session,
    names: Annotated[list[str], typer.Argument(metavar="NAME", help="Full names of the LRPs.")],
    yes: YesOption = False,
    detach: DetachStopOption = False,
) -> int:
    """Remove LRPs and stop all their instances.

    Asks for confirmation on a terminal.
    """
    async with session.client() as client:
        lrps = [(await find_lrp(client, name, "diegod lrp rm")).desired_lrp for name in names]
        shown = ", ".join(f"{name_of(lrp)} ({instances_text(lrp.instances)})" for lrp in lrps)
        if not is_agreed(f"Remove {shown}?", yes=yes):
            session.say("nothing was removed")
            return FAILED
        for lrp in lrps:
            await client.lrps.remove(lrp.process_guid, cause="diegod lrp rm")
            report = session.say if detach else session.step
            report(f"{name_of(lrp)} is removed; its instances are being stopped")
        if not detach:
            waits = (wait_until_gone(session, client, lrp, removed=True) for lrp in lrps)
            await asyncio.gather(*waits)
    print_changed(session, lrps)
    return 0
