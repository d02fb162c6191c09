"""Rules for desired LRPs: create, update, scale and remove. Convergence adjusts the instances.

A new definition starts a version and its rollout, unless it must wait for its dependencies
(`waiting`). `scaled_revision` records when the number of instances was last set: surplus instances
that existed at that time can be stopped even if the domain is not fresh. Does not belong here:
commands that need no new definition (`control`).
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.databases.members import change_problem
from diegod.models.errors import Reason
from diegod.models.lifecycle.autoscaling import bounds_text, instances_after_desire, within_bounds
from diegod.models.lifecycle.canaries import revision_with_share
from diegod.models.network.moved_routes import carry_moves, record_move
from diegod.models.network.traffic_rules import lost_moved_routes
from diegod.models.timestamps import nanoseconds, set_stamp
from diegod.raftbbs.core.apps.membership import check_lrp_app
from diegod.raftbbs.core.decision import Decision, Refused, Unchanged, changed, created, removed
from diegod.raftbbs.core.guards import not_found, stale_row
from diegod.raftbbs.core.lrps import routes, versions, virtual_addresses, waiting
from diegod.raftbbs.core.resources import owners
from diegod.raftbbs.core.resources.scoped_names import check_lrp_name
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp


def desire(view: View, command: c.DesireLrp, context: CommandContext) -> Decision:
    """Create an LRP or replace its definition.

    Running instances keep their old definition until they are replaced.
    """
    new = DesiredLrp()
    new.CopyFrom(command.desired_lrp)
    old = view.desired_lrp(new.process_guid)
    if refusal := unexpected(old, new.process_guid, command.expected_revision):
        return refusal
    if refusal := check_lrp_name(view, old, new) or check_lrp_app(view, old, new):
        return refusal
    if refusal := routes.taken(view, new) or owners.taken_names(view, old, new, context):
        return refusal
    if new.HasField("autoscale"):
        new.instances = instances_after_desire(old, new)
    if why := change_problem(new, view.volume):
        return Refused(Reason.RESOURCE_CONFLICT, why)
    if old is None:
        return _created(view, new, command.definition, context)
    if old.removing:
        return _recreate(view, old, new, command.definition, context)
    if command.keeps_moved_routes and (why := lost_moved_routes(old, new.routes)):
        return Refused(Reason.RESOURCE_CONFLICT, why)
    same = view.lrp_definition(old.process_guid, old.definition_revision) == command.definition
    is_in_place = not same and command.in_place_of == old.definition_revision
    if old.domain != new.domain:
        return _of_another_domain(old)
    if not same and not is_in_place:
        later = waiting.postponed(view, old, new, command.definition, context)
        return later or _rolled_out(view, old, new, command.definition, context)
    new.definition_revision = old.definition_revision
    _carry_over(old, new, context)
    had_waiting = old.HasField("waiting")  # the request reverts to the current definition
    # Routes can differ for the same definition, because some may have become free.
    as_before = (
        old.instances == new.instances
        and old.routes == new.routes
        and old.autoscale == new.autoscale
    )
    if same and as_before and not had_waiting and not virtual_addresses.is_due(view, new):
        return Unchanged(old)
    virtual_addresses.allot(view, new)
    if same and old.routes == new.routes and not had_waiting:
        return changed(new)
    return changed(new, command.definition, versions=versions.updated_current_version(view, new))


def release(view: View, command: c.ReleaseVersion, context: CommandContext) -> Decision:
    """Start the waiting version's rollout.

    The brain sends this when the version's dependencies are met.
    """
    old = view.desired_lrp(command.process_guid)
    if old is None:
        return not_found("LRP", command.process_guid)
    guid, version = old.process_guid, old.waiting
    if refusal := stale_row("LRP", guid, command.row_revision, old.provenance.revision):
        return refusal
    if not old.HasField("waiting"):
        return Refused(Reason.INVALID_STATE_TRANSITION, f"{guid} has no waiting version")
    if unmet := waiting.unmet(view, version.depends_on, old.domain, nanoseconds(version.since)):
        name = unmet[0].lrp or unmet[0].task
        return Refused(Reason.RESOURCE_CONFLICT, f"the new version of {guid} waits for {name}")
    new = DesiredLrp()
    new.CopyFrom(version.desired)
    new.instances = instances_after_desire(old, new)
    routes.drop_taken_routes(view, new, context)
    definition = view.lrp_definition(guid, version.definition_revision) or b""
    as_requested = context._replace(by=version.by, cause=version.cause)
    return _rolled_out(view, old, new, definition, as_requested)


def _rolled_out(
    view: View, old: DesiredLrp, new: DesiredLrp, definition: bytes, context: CommandContext
) -> Decision:
    """Make `new` the next version, replacing any waiting version."""
    new.definition_revision = context.revision
    _carry_over(old, new, context)
    virtual_addresses.allot(view, new)
    past = versions.history(view, old)
    abandoned = revision_with_share(old)
    versions.begin_rollout(new, versions.stable_before(old), context, abandoned)
    new.rollout.way_back_revision = new.rollout.stable_definition_revision
    entries = versions.next_version(new, past, context)
    return changed(new, definition, versions=entries)


def scale(view: View, command: c.ScaleLrp, context: CommandContext) -> Decision:
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    if refusal := unexpected(desired, command.process_guid, command.expected_revision):
        return refusal
    if refusal := being_removed(desired):
        return refusal
    if desired.mode == LrpDefinition.GLOBAL:
        return Refused(
            Reason.INVALID_REQUEST,
            f"{desired.process_guid} cannot be scaled: its mode is GLOBAL, so it runs one instance "
            "on every eligible cell",
        )
    if desired.HasField("autoscale") and (refusal := outside_bounds(desired, command.instances)):
        return refusal
    counted = [desired, desired.waiting.desired] if desired.HasField("waiting") else [desired]
    if all(each.instances == command.instances for each in counted):
        return Unchanged(desired)
    for each in counted:
        each.instances = command.instances
    if why := change_problem(desired, view.volume):
        return Refused(Reason.RESOURCE_CONFLICT, why)
    desired.scaled_revision = context.revision
    return changed(desired)


def remove(view: View, command: c.RemoveLrp, context: CommandContext) -> Decision:
    """Start removing an LRP.

    The row remains until its last instance is gone, because instances need its definition.
    """
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    if not view.has_instances(desired.process_guid):
        return removed(desired)
    if desired.removing:
        return Unchanged(desired)
    desired.removing = True
    desired.ClearField("waiting")
    desired.ClearField("routes")  # other LRPs may use them from now on
    record_move(desired, ())
    desired.scaled_revision = context.revision
    return changed(desired)


def forget(view: View, command: c.ForgetLrp, context: CommandContext) -> Decision:
    """Delete a removed LRP's row. The brain sends this when no instances remain."""
    desired = view.desired_lrp(command.process_guid)
    if desired is None:
        return not_found("LRP", command.process_guid)
    revision = desired.provenance.revision
    if refusal := stale_row("LRP", desired.process_guid, command.row_revision, revision):
        return refusal
    if not desired.removing:
        return Refused(
            Reason.INVALID_STATE_TRANSITION, f"{desired.process_guid} is not being removed"
        )
    if view.has_instances(desired.process_guid):
        return Refused(Reason.RESOURCE_CONFLICT, f"{desired.process_guid} still has instances")
    return removed(desired)


def being_removed(desired: DesiredLrp) -> Refused | None:
    if not desired.removing:
        return None
    return Refused(
        Reason.INVALID_STATE_TRANSITION,
        f"{desired.process_guid} is being removed. To keep it, run or apply it again",
    )


def unexpected(row: DesiredLrp | None, process_guid: str, expected: int) -> Refused | None:
    """Reject a command if the LRP is not at the expected revision.

    Autoscaling steps are not conflicts, because a user cannot predict them.
    """
    is_now = row.provenance.revision if row is not None else 0
    if expected in (0, is_now):
        return None
    if row is not None and last_revision_without_autoscaling(row) <= expected < is_now:
        return None
    return Refused(
        Reason.RESOURCE_CONFLICT,
        f"{process_guid} was changed by another request: it is at revision {is_now}, "
        f"not {expected}",
    )


def last_revision_without_autoscaling(row: DesiredLrp) -> int:
    step, revision = row.last_autoscale, row.provenance.revision
    return step.base_revision if step.revision == revision else revision


def outside_bounds(desired: DesiredLrp, instances: int) -> Refused | None:
    if within_bounds(desired.autoscale, instances) == instances:
        return None
    return Refused(
        Reason.INVALID_REQUEST,
        f"{desired.process_guid} cannot be scaled to {instances}: it is autoscaled within "
        f"{bounds_text(desired.autoscale)} instances. Change the bounds with --min-instances and "
        "--max-instances, or disable autoscaling with --no-autoscale",
    )


def _created(view: View, new: DesiredLrp, definition: bytes, context: CommandContext) -> Decision:
    new.definition_revision = context.revision
    set_stamp(new.created_at, context.at_ns)
    _clear_managed_fields(new)
    virtual_addresses.allot(view, new)
    new.scaled_revision = context.revision
    versions.begin_rollout(new, 0, context)
    return created(new, definition, versions.next_version(new, (), context))


def _recreate(
    view: View, old: DesiredLrp, new: DesiredLrp, definition: bytes, context: CommandContext
) -> Decision:
    """Recreate an LRP that is being removed.

    The new LRP inherits its history and its remaining instances.
    """
    if old.domain != new.domain:
        return _of_another_domain(old)
    same = view.lrp_definition(old.process_guid, old.definition_revision) == definition
    _clear_managed_fields(new)
    new.virtual_address = old.virtual_address
    virtual_addresses.allot(view, new)
    set_stamp(new.created_at, context.at_ns)
    new.definition_revision = old.definition_revision if same else context.revision
    new.scaled_revision = context.revision
    new.version = old.version
    past = versions.history(view, old)
    versions.begin_rollout(new, 0, context)
    entries = versions.next_version(new, past, context, copy_of=old.version if same else 0)
    return changed(new, None if same else definition, versions=entries)


def _clear_managed_fields(new: DesiredLrp) -> None:
    """Clear the fields that only `apply` may set, whatever the command contains."""
    for field in (
        "rollout",
        "version",
        "stopped",
        "removing",
        "scaled_revision",
        "virtual_address",
        "waiting",
        "routes_moved_in",
        "routes_moved_out",
        "last_autoscale",
    ):
        new.ClearField(field)


def _carry_over(old: DesiredLrp, new: DesiredLrp, context: CommandContext) -> None:
    """Copy the fields that are not part of the definition from the old row."""
    _clear_managed_fields(new)
    carry_moves(old, new)
    new.version = old.version
    new.stopped = old.stopped
    new.virtual_address = old.virtual_address
    new.created_at.CopyFrom(old.created_at)
    is_scaled = old.instances != new.instances
    new.scaled_revision = context.revision if is_scaled else old.scaled_revision
    if new.HasField("autoscale") and old.HasField("last_autoscale"):
        new.last_autoscale.CopyFrom(old.last_autoscale)
    if old.HasField("rollout"):
        new.rollout.CopyFrom(old.rollout)


def _of_another_domain(old: DesiredLrp) -> Refused:
    return Refused(
        Reason.INVALID_REQUEST,
        f"{old.process_guid} is in domain {old.domain}; the domain of an LRP cannot be changed",
    )
