"""Declares the record kinds of desired LRPs and of their instances (actual LRPs)."""

from typing import Any

from diegod.models.timestamps import stamp
from diegod.raftbbs.core.lrps import (
    adoption,
    autoscale,
    control,
    desired,
    instance_presence,
    instance_reports,
    instances,
    rollouts,
    route_moves,
    virtual_addresses,
)
from diegod.raftbbs.core.record_kind import BBS, BRAIN, CELL, USER, Carried, CommandRule, RecordKind
from diegod.raftbbs.core.view import Opening, View
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout


def _lrp(view: View, command: Any) -> DesiredLrp | None:
    return view.desired_lrp(command.process_guid)


def _instance(view: View, command: Any) -> ActualLrp | None:
    return view.actual_lrp(command.instance_guid)


def _restart_rollout_timer(lrp: DesiredLrp, opening: Opening, revision: int) -> Carried:
    if lrp.rollout.state not in (Rollout.ROLLING, Rollout.CANARIES):
        return Carried.UNCHANGED
    lrp.rollout.began_at.CopyFrom(stamp(opening.at_ns))
    return Carried.CHANGED


def _restart_placement_timer(row: ActualLrp, opening: Opening, revision: int) -> Carried:
    """Restart the timeout of an unclaimed placement. The row retains its author and cause."""
    if row.state == ActualLrp.UNCLAIMED and row.placed_cell_id:
        row.placed_at.CopyFrom(stamp(opening.at_ns))
    return Carried.UNCHANGED


DESIRED_KIND = RecordKind(
    name="desired_lrp",
    message=DesiredLrp,
    key=lambda lrp: lrp.process_guid,
    key_fields=("process_guid", "desired_lrp.process_guid", "desired_lrp.domain"),
    watched=True,
    guid_fields=("process_guid",),
    indexed=True,
    on_new_epoch=_restart_rollout_timer,
    commands={
        "desire_lrp": CommandRule(
            USER, desired.desire, retry=lambda view, command: _lrp(view, command.desired_lrp)
        ),
        "scale_lrp": CommandRule(USER, desired.scale, retry=_lrp),
        "remove_lrp": CommandRule(USER, desired.remove, retry=_lrp),
        "control_lrp": CommandRule(USER, control.control, retry=_lrp),
        "move_routes": CommandRule(USER, route_moves.move, retry=_lrp),
        "finish_rollout": CommandRule(BRAIN, rollouts.finish, retry=_lrp),
        "release_version": CommandRule(BRAIN, desired.release, retry=_lrp),
        "autoscale_lrp": CommandRule(BRAIN, autoscale.autoscale, retry=_lrp),
        "await_promotion": CommandRule(BRAIN, rollouts.await_promotion, retry=_lrp),
        "fail_rollout": CommandRule(BRAIN, rollouts.fail, retry=_lrp),
        "forget_lrp": CommandRule(BRAIN, desired.forget, retry=_lrp),
        "address_lrp": CommandRule(BBS, virtual_addresses.address, retry=_lrp),
    },
)

ACTUAL_KIND = RecordKind(
    name="actual_lrp",
    message=ActualLrp,
    key=lambda instance: instance.instance_guid,
    key_fields=(
        *("process_guid", "instance_guid", "cell_id"),
        *("instance.process_guid", "instance.instance_guid"),
    ),
    watched=True,
    guid_fields=("process_guid", "instance_guid"),
    indexed=True,
    on_new_epoch=_restart_placement_timer,
    commands={
        "retire_index": CommandRule(
            USER, instance_presence.retire_index
        ),  # retries: see `requests`
        "create_instance": CommandRule(
            BRAIN, instances.create, retry=_lrp, optional_keys=("cell_id",)
        ),
        "place_instance": CommandRule(BRAIN, instances.place, retry=_instance),
        "refuse_instance": CommandRule(BRAIN, instances.refuse, retry=_instance),
        "withdraw_instance": CommandRule(BRAIN, instances.withdraw, retry=_instance),
        "unclaim_instance": CommandRule(BRAIN, instances.unclaim, retry=_instance),
        "suspect_instance": CommandRule(BRAIN, instance_presence.suspect, retry=_instance),
        "unsuspect_instance": CommandRule(BRAIN, instance_presence.unsuspect, retry=_instance),
        "evacuate_instance": CommandRule(BRAIN, instance_presence.evacuate, retry=_instance),
        "reinstate_instance": CommandRule(BRAIN, instance_presence.reinstate, retry=_instance),
        "retire_instance": CommandRule(BRAIN, instance_presence.retire, retry=_instance),
        "claim_instance": CommandRule(CELL, instance_reports.claim, retry=_instance),
        "report_address": CommandRule(CELL, instance_reports.report_address, retry=_instance),
        "start_instance": CommandRule(CELL, instance_reports.start, retry=_instance),
        "crash_instance": CommandRule(CELL, instance_reports.crash, retry=_instance),
        "remove_instance": CommandRule(CELL, instance_reports.remove, retry=_instance),
        "reject_instance": CommandRule(CELL, instance_reports.reject, retry=_instance),
        "adopt_instance": CommandRule(CELL, adoption.adopt),
    },
)
