"""Assigns a virtual IP address to an LRP. The address does not change while the LRP exists.

Does not belong here: the address range and its layout (`models.network.services`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.network.services import BLOCKS, block_addresses
from diegod.raftbbs.core.decision import Decision, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import DesiredLrp


def is_due(view: View, desired: DesiredLrp) -> bool:
    return not desired.virtual_address


def allot(view: View, desired: DesiredLrp) -> None:
    """Assign the LRP its first free candidate address, if it needs one.

    It gets none if all are in use.
    """
    if is_due(view, desired) and view.address_count() < BLOCKS:
        free = (a for a in block_addresses(desired.process_guid) if not view.is_address_taken(a))
        desired.virtual_address = next(free, "")


def address(view: View, command: c.AddressLrp, context: CommandContext) -> Decision:
    """Assign an address to an existing LRP.

    For 0.6 only: its leader sends this command for each LRP without an address.
    """
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    if desired.virtual_address or desired.definition_revision != command.definition_revision:
        return Unchanged(desired)
    desired.ClearField("ports")
    desired.ports.extend(command.ports)
    allot(view, desired)
    return changed(desired) if desired.virtual_address else Unchanged(desired)
