"""Finds data that a restart would lose, although its LRP has a persistent mount.

The data can be in a temporary directory below that mount, which its cell reports as an alarm.
A Valkey server of release 0.5 loses data too.
"""

from collections.abc import Collection
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.models.cluster.alarms import alarm_text
from diegod.models.databases.operations import OPERATIONS_FORMAT
from diegod.models.definitions.image_reference import is_image
from diegod.models.definitions.image_volumes import UNSAVED_DATA, is_persistent
from diegod.models.hints.printable import one_line
from diegod.status.valkey_fault import transaction_alarms
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def find_unsaved_data(client: "Client", lrps: Collection[DesiredLrp]) -> list[Alarm]:
    """Find the unsaved data of these LRPs, which must include their definitions."""
    candidates = {
        each.process_guid: each
        for each in lrps
        if is_image(each.definition.rootfs)
        if any(map(is_persistent, each.definition.volume_mounts))
    }
    if not candidates:
        return []
    bbs, of_valkey = (await client.status()).bbs, [*transaction_alarms(lrps)]
    if bbs.cluster_format < OPERATIONS_FORMAT:  # For 0.6 only: this client cannot update it yet
        for each in of_valkey:
            each.fix = "update it first with a client of 0.6, which retains its data"
    found = [e for e in bbs.known_alarms if e.kind == UNSAVED_DATA and e.process_guid in candidates]
    return [*found, *of_valkey]


async def report_unsaved_data(
    caller: Caller, client: "Client", lrps: Collection[DesiredLrp]
) -> bool:
    """Warn about each finding, and return whether there is one."""
    found = await find_unsaved_data(client, lrps)
    for each in found:
        caller.warn(f"warning: {one_line(alarm_text(each))}")
    return bool(found)
