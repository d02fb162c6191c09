"""All text that the BBS itself writes into the replicated state. Part of the cluster format.

DO NOT REWORD. Every member computes these texts when it applies a command, and they go into the
state hash. If two releases write different text during a rolling upgrade, their states differ and
members are quarantined. A new wording requires a new cluster format (`formats`), with the old
wording retained for the earlier formats.

Rules must not store any other text that they compose, such as the message of a `Refused`. Text that
arrives in a command (a cause, a failure reason) is safe: all members receive the same bytes.

These identifiers are composed elsewhere and are fixed in the same way: the guids of instances
(`lrps.instance_rows`) and of scheduled tasks (`schedules.slot_tasks`), index keys
(`models.network.claims`, `models.network.routes`), and the names of the proto enum values that
stories record. `tests/unit/raftbbs/core/test_stored_text.py` pins all of them.
"""

from diegod.models.timestamps import NS_PER_S

# The cause of a new epoch, in the provenance of the rows that it changes.

RESTORED = "cluster restored"
RECOVERED = "quorum recovered"

# `Task.failure_reason`

TASK_CANCELLED = "task was cancelled"
DEPLOYMENT_ABANDONED = "task was cancelled, because its deployment was interrupted"
ARRAY_STOPPED = "task was cancelled, because its array was stopped"
APP_REMOVED = "task was cancelled, because its app was removed"


def elements_failed(count: int, size: int) -> str:
    return f"{count} of {size} elements did not succeed"


def element_guid_taken(guid: str) -> str:
    return f"element {guid} cannot be created, because another task has or had that guid"


def task_not_started(placements: int, last_rejection: str) -> str:
    return f"not started after {placements} placements: {last_rejection}"


def outcome_unknown(epoch_cause: str) -> str:
    return f"{epoch_cause}, outcome unknown"


# `Release.failure_reason`

RELEASE_ABANDONED = "the deployment was interrupted"


def release_undone(failure: str) -> str:
    return f"{RELEASE_ABANDONED}, and then {failure}" if failure else RELEASE_ABANDONED


# `ActualLrp.crash_reason`


def became_unhealthy(unhealthy_reason: str) -> str:
    return f"became unhealthy: {unhealthy_reason}"


# `Cell.unhealthy_reason`


def cannot_isolate(cell_reason: str) -> str:
    return f"cannot enforce domain isolation: {cell_reason or 'it is not in the cluster network'}"


# `Rollout.reason`


# For 0.6 only: its members store this note (`lrps.rollouts`).
def brain_without_standbys(brain: str, reason: str) -> str:
    return f"{brain} does not support update.allow_standbys, so upgrade it; it reported: {reason}"


# `TaskSchedule.last_skip_reason`


def slot_task_exists(guid: str) -> str:
    return f"task {guid} could not be made: it exists already"


def slot_guid_reserved(guid: str, deleted_ago_ns: int, free_in_ns: int) -> str:
    return (
        f"task {guid} could not be made: task {guid} was deleted {duration(deleted_ago_ns)} ago: "
        f"its guid can be used again in {duration(free_in_ns)}; give the new task another one"
    )


def duration(ns: int) -> str:
    """Format a duration in its largest whole unit: seconds, minutes or hours."""
    seconds = max(0, ns) // NS_PER_S
    if seconds < 60:
        return f"{seconds} s"
    minutes = seconds // 60
    return f"{minutes // 60} h" if minutes >= 60 else f"{minutes} min"


# `ContainerSubnet.conflict`


def overlaps_subnet(subnet: str, other: str, cell_id: str) -> str:
    return f"{subnet} overlaps the container subnet {other} of cell {cell_id}"


def overlaps_reserved_subnet(subnet: str, other: str, cell_id: str) -> str:
    return f"{subnet} overlaps {other}, which is still reserved for the removed cell {cell_id}"


def overlaps_host_network(subnet: str, other: str, cell_id: str) -> str:
    return f"{subnet} overlaps {other} on the host of cell {cell_id}"


def ranges_exhausted(prefix_length: int) -> str:
    return (
        f"no /{prefix_length} subnet is free: add a range to [network] container_ranges on every "
        "BBS member"
    )


# Stories: `Transition.state` and `Transition.detail`

LRP_REMOVING = "REMOVING"
LRP_STOPPED = "STOPPED"
CELL_DRAINING = "DRAINING"
CELL_CORDONED = "CORDONED"
SCHEDULE_PAUSED = "PAUSED"
SCHEDULE_ACTIVE = "ACTIVE"

INSTANCE_FINISHED = "EXITED"
INSTANCE_STOPPING = "asked to stop"
CELL_LOSS_ACCEPTED = "loss accepted"


def lrp_detail(instances: int, version: int, rollout_reason: str) -> str:
    shown_version = f", version {version}" if version else ""
    shown_reason = f": {rollout_reason}" if rollout_reason else ""
    return f"{instances} instances{shown_version}{shown_reason}"


def operation_cancelled(by: str) -> str:
    return f"it was cancelled by {by}"
