"""Rules for the data that cells have set aside. Only a user's request makes a cell delete it."""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.timestamps import set_stamp
from diegod.raftbbs.core.decision import Decision, Unchanged, changed
from diegod.raftbbs.core.guards import not_found
from diegod.raftbbs.core.resources.volume_lookup import conflict
from diegod.raftbbs.core.view import CommandContext, View


def report(view: View, command: c.ReportSetAside, context: CommandContext) -> Decision:
    volume = view.volume(command.name)
    if volume is None or volume.removing:
        return not_found("volume", command.name)
    if volume.provenance.revision != command.row_revision:
        return conflict(f"volume {volume.name} has changed")
    reported = {each.id: each for each in command.entries}
    for known in list(volume.set_aside):
        if reported.pop(known.id, None) is None and known.cell_id == context.caller_id:
            volume.set_aside.remove(known)
    for entry in reported.values():
        added = volume.set_aside.add()
        added.CopyFrom(entry)
        added.cell_id, added.discarding = context.caller_id, False
        set_stamp(added.since, context.at_ns)
    return changed(volume)


def discard(view: View, command: c.DiscardSetAside, context: CommandContext) -> Decision:
    volume = view.volume(command.name)
    entries = volume.set_aside if volume is not None else ()
    entry = next((each for each in entries if each.id == command.id), None)
    if volume is None or entry is None:
        return not_found(f"set-aside data {command.id} of volume", command.name)
    if view.cell(entry.cell_id) is None:  # it is listed again if that cell returns
        volume.set_aside.remove(entry)
    elif entry.discarding:
        return Unchanged(volume)
    else:
        entry.discarding = True
    return changed(volume)
