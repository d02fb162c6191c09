"""Warns before a command deletes data that users expect to be in a volume."""

from typing import TYPE_CHECKING

from diegod.cli.terminal.asking import is_agreed
from diegod.cli.terminal.errors import CliError
from diegod.cli.terminal.session import Session
from diegod.deploy.checks.unsaved_data import find_unsaved_data
from diegod.models.cluster.alarms import alarm_text
from diegod.models.hints.printable import one_line
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def confirm_data_loss(session: Session, client: "Client", lrp: DesiredLrp) -> None:
    """Call this before stopping the LRP's instances. Raises CliError if the user declines."""
    found = await find_unsaved_data(client, [lrp])
    for each in found:
        session.warn(f"warning: {one_line(alarm_text(each))}")
    if found and not is_agreed("Continue?", yes=False):
        raise CliError("nothing was changed")
