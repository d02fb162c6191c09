"""Tracks an LRP's instances as they start, and decides when the wait succeeds or fails. Pure.

The caller passes the time. Does not belong here: watching and reporting (`deploy.waiting.lrps`).

A first version is up once its instances have run for a moment, because without a health check
even a command that fails immediately is briefly RUNNING. An update is up when the brain reports it
as done: only the brain knows how long instances must be healthy, and whether it rolls back.
"""

from dataclasses import dataclass, field

from diegod.models.errors import Reason
from diegod.models.lifecycle.instance_health import EXITED, has_crashed
from diegod.models.lifecycle.listening import listening_problem
from diegod.models.lifecycle.restart import RestartAt, fails_update, restart
from diegod.models.lifecycle.retirement import starts_first
from diegod.models.lifecycle.standbys import are_all_standbys, is_ready_or_standby
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.status.rollout.canary_texts import share_text
from diegod.status.rollout.result import WaitResult
from diegod.status.workload_texts import instance_ref, instance_state, port_mappings, size_hint
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, PlacementObstacle, Rollout, Task

#: The next auction may resolve a placement error, so it is reported only if it lasts this long.
PLACEMENT_PATIENCE_S = 3.0
#: A first version must run for this long. By then, a process that fails at startup has used up its
#: immediate restarts, or is observed between two of them.
SETTLING_S = 1.0
#: An LRP with routes gets this long to listen. After that, the result reports that it does not.
LISTENING_S = 5.0


@dataclass
class RolloutProgress:
    """Tracks the startup of one LRP. `now` comes from any monotonic clock."""

    desired: DesiredLrp
    began_at: float
    must_go: frozenset[str] = frozenset()  # instances that are being replaced
    awaited_revision: int = 0  # of a waiting version, until its rollout starts
    cli: str = "diegod"  # the start of a suggested command
    removed: bool = False
    rows: dict[str, ActualLrp] = field(default_factory=dict)  # by instance_guid
    refused_since: dict[int, float] = field(default_factory=dict)  # first placement error, by index
    announced: set[tuple[str, int]] = field(default_factory=set)  # reported starts and crashes
    told_unready: set[tuple[str, str]] = field(default_factory=set)  # instance_guid, why
    up_since: dict[str, float] = field(default_factory=dict)  # by instance_guid, as seen here
    version: int = field(init=False)  # the watched version

    def __post_init__(self) -> None:
        self.version = self.desired.version

    def observe(self, change: Change, now: float) -> list[str]:
        """Record one change, and return the lines to show for it."""
        if change.HasField("desired_lrp"):
            return self._observe_desired(change)
        row = change.actual_lrp
        if change.verb == Change.REMOVED:
            self.rows.pop(row.instance_guid, None)
            self.up_since.pop(row.instance_guid, None)
            return []
        self._forget_earlier(row)
        self.rows[row.instance_guid] = row
        self._note_up(row, now)
        self._note_refusal(row, now)
        return self._lines(row, now)

    @property
    def activity(self) -> str:
        if self._is_rolled_back():
            return "rolling back"
        return "updating" if self.awaited_revision or self._is_rolling() else "starting"

    def state(self) -> str:
        """Describe the progress. While the LRP waits for a dependency, that wait describes it."""
        ours = sorted((r for r in self.rows.values() if self._is_ours(r)), key=lambda r: r.index)
        waits = (r.placement_obstacle == PlacementObstacle.WAITS_FOR_DEPENDENCY for r in ours)
        if self.awaited_revision or any(waits):
            return ""
        up, wanted = len({row.index for row in ours if self._is_up(row)}), self._wanted()
        if up >= wanted:
            return ""  # the result follows
        count = f": {up} of {wanted} running" if up else ""
        problem = next(filter(None, (_problem(r) for r in ours if not self._is_up(r))), "")
        problem = self._reason() if self._is_rolled_back() else problem
        return f"is {self.activity}{count}" + (f" ({problem})" if problem else "")

    def _observe_desired(self, change: Change) -> list[str]:
        self.removed = change.verb == Change.REMOVED
        if self.removed:
            return []
        before, self.desired = self.desired, change.desired_lrp
        if self.awaited_revision:
            return self._observe_waiting(before)
        if self.desired.version > before.version and self._is_rolled_back():
            return [self._failure_line(before.version)]
        return []

    def _failure_line(self, version: int) -> str:
        return f"  version {version} failed: {self._reason()}; rolling back automatically"

    def _observe_waiting(self, before: DesiredLrp) -> list[str]:
        """Detect the start of a waiting version, which then gets the next version number."""
        if self.desired.HasField("waiting") or self.desired.version == before.version:
            return []
        self.awaited_revision, self.version = 0, before.version + 1
        self.up_since.clear()
        return [f"{self.desired.process_guid}  version {self.version} starts"]

    def _forget_earlier(self, row: ActualLrp) -> None:
        """Drop the earlier rows of an instance that is rescheduled under a new guid."""
        if row.state != ActualLrp.UNCLAIMED:
            return
        for guid in [g for g, other in self.rows.items() if _replaced_by(other, row)]:
            del self.rows[guid]

    def _note_up(self, row: ActualLrp, now: float) -> None:
        if self._is_up(row):
            self.up_since.setdefault(row.instance_guid, now)
        else:
            self.up_since.pop(row.instance_guid, None)

    def _note_refusal(self, row: ActualLrp, now: float) -> None:
        if is_refused(row):
            self.refused_since.setdefault(row.index, now)
        else:
            self.refused_since.pop(row.index, None)

    def _lines(self, row: ActualLrp, now: float) -> list[str]:
        if self.awaited_revision:
            return []
        if self._runs(row) and not row.routable:
            return self._not_ready_line(row, now)
        is_crash = has_crashed(row) and self._is_ours(row) and self._is_rolling()
        key = (row.instance_guid, row.crash_count if is_crash else -int(row.finished))
        if key in self.announced or not (is_crash or self._is_up(row)):
            return []
        self.announced.add(key)
        words = [
            instance_ref(row),
            row.cell_id,
            instance_state(row),
            f"after {now - self.began_at:.1f} s",
            row.crash_reason if is_crash else port_mappings(row),
        ]
        return ["  " + "  ".join(word for word in words if word)]

    def _not_ready_line(self, row: ActualLrp, now: float) -> list[str]:
        why = row.unready_reason
        if not why or (row.instance_guid, why) in self.told_unready:
            return []
        self.told_unready.add((row.instance_guid, why))
        state = "standby" if self._is_up(row) else "not ready"
        after = f"{state} after {now - self.began_at:.1f} s: {why}"
        return ["  " + "  ".join([instance_ref(row), row.cell_id, instance_state(row), after])]

    def _is_ours(self, row: ActualLrp) -> bool:
        return row.definition_revision == self.desired.definition_revision

    def _is_up(self, row: ActualLrp) -> bool:
        """Whether the instance is current, not leaving, and ready, a standby or finished."""
        if row.finished:
            return self._is_ours(row) and self._stays(row)
        return is_ready_or_standby(row, self.desired) and self._runs(row)

    def _runs(self, row: ActualLrp) -> bool:
        return row.state == ActualLrp.RUNNING and self._is_ours(row) and self._stays(row)

    def _stays(self, row: ActualLrp) -> bool:
        return (
            row.presence == ActualLrp.ORDINARY
            and (self._is_global() or row.index < self.desired.instances)
            and not row.stopping
            and row.instance_guid not in self.must_go
        )

    def _is_global(self) -> bool:
        return self.desired.mode == LrpDefinition.GLOBAL

    def _is_rolling(self) -> bool:
        """Whether a rolling update is in progress, whose outcome the brain decides."""
        rollout = self.desired.rollout
        has_before = rollout.stable_definition_revision != 0 or self.desired.version > 1
        return rollout.state != Rollout.DONE and has_before

    def _is_rolled_back(self) -> bool:
        return self.desired.rollout.rolled_back and self.desired.version > self.version

    def _reason(self) -> str:
        return self.desired.rollout.reason or "no reason was reported"

    def verdict(self, now: float) -> WaitResult | None:
        """Return the result, or None while the LRP may still start."""
        guid = self.desired.process_guid
        if self.removed or self.desired.removing:
            return WaitResult(Reason.FAILED, f"{guid} was removed during the wait")
        if self.desired.stopped:
            return WaitResult(None, f"{guid} is stopped. To start it: {self._command('lrp start')}")
        if self.awaited_revision:
            if self.desired.waiting.definition_revision == self.awaited_revision:
                return None
            by = self.desired.provenance.by
            return WaitResult(
                Reason.FAILED, f"{by} replaced or discarded the waiting version of {guid}"
            )
        if self.desired.version > self.version and not self.desired.rollout.rolled_back:
            later, by = self.desired.version, self.desired.provenance.by
            return WaitResult(
                Reason.FAILED, f"{by} updated {guid} to version {later} during the wait"
            )
        return self._rollout_verdict() or self._up_verdict(now) or self._trouble_verdict(now)

    def _rollout_verdict(self) -> WaitResult | None:
        """Return the result for a rollout that waits for a user."""
        guid, rollout = self.desired.process_guid, self.desired.rollout
        if rollout.state == Rollout.PAUSED:
            why = f": {rollout.reason}" if rollout.reason else ""
            what = f"version {self.desired.version} is paused{why}"
            hint = f"To continue: {self._command('lrp resume')}{self._or_back()}"
            return WaitResult(Reason.FAILED, f"{guid} {what}. {hint}")
        if rollout.state == Rollout.CANARIES:
            what = f"{guid}: the canaries of version {self.desired.version} are healthy"
            if share := share_text(self.desired):
                what += f" and receive {share} of the routed requests"
            hint = f"To continue: {self._command('lrp promote')}{self._or_back()}"
            return WaitResult(None, f"{what}. {hint}")
        return None

    def _command(self, verb: str, ref: str = "") -> str:
        """Return a hint. Without -d, the guid could be the name of another domain's LRP."""
        domain = self.desired.domain
        flag = "" if domain in ("", DEFAULT_DOMAIN) else f" -d {domain}"
        return f"{self.cli} {verb} {ref or self.desired.process_guid}{flag}"

    def _or_back(self) -> str:
        """Return the rollback hint.

        `rollback` needs --to without a stable version, and to undo only a restart.
        """
        version, rollout = self.desired.version, self.desired.rollout
        is_default = rollout.way_back_revision or rollout.rolled_back
        if rollout.stable_definition_revision and (is_default or rollout.state == Rollout.CANARIES):
            return f". To roll back: {self._command('lrp rollback')}"
        if version > 1:
            return f". To roll back: {self._command('lrp rollback')} --to {version - 1}"
        return f". For details: {self._command('explain')}"

    def _up_verdict(self, now: float) -> WaitResult | None:
        up = {row.index for row in self.rows.values() if self._is_up(row)}
        wanted = self._wanted()
        if len(up) < wanted or self.must_go & self.rows.keys() or not self._brain_is_done():
            return None
        if now < self._settled_at() or self._lacks_ready_instance() or self._has_old_instance():
            return None
        if self._may_listen_soon(now):
            return None
        guid = self.desired.process_guid
        if self._is_rolled_back():
            what = f"{guid} version {self.version} failed: {self._reason()}"
            back = f"Rolled back: {len(up)} of {wanted} running. See {self._command('lrp history')}"
            return WaitResult(Reason.FAILED, f"{what}. {back}")
        return WaitResult(None, self._up_message(len(up), wanted) + self._warning(), runs=True)

    def _not_listening(self) -> list[ActualLrp]:
        """Return the instances that are up and accept connections on none of their ports."""
        up = (row for row in self.rows.values() if self._is_up(row))
        return [row for row in up if row.listening.closed_ports and not row.listening.open_ports]

    def _may_listen_soon(self, now: float) -> bool:
        if not (self.desired.routes.http or self.desired.routes.tcp):
            return False
        return any(
            now < self.up_since.get(row.instance_guid, now) + LISTENING_S
            for row in self._not_listening()
            if not row.listening.loopback_ports and row.instance_guid in self.up_since
        )

    def _warning(self) -> str:
        for row in sorted(self._not_listening(), key=lambda row: row.index):
            if row.listening.loopback_ports:  # its own line has the fix
                return f", but {instance_ref(row)} listens only on 127.0.0.1"
            return f", but {instance_ref(row)} is {listening_problem(row.listening)} yet"
        return ""

    def _has_old_instance(self) -> bool:
        """Return whether an instance of another version may still answer requests."""
        return any(
            row.state == ActualLrp.RUNNING
            and not self._is_ours(row)
            and row.presence != ActualLrp.SUSPECT
            and (row.stopping or row.presence == ActualLrp.EVACUATING)
            for row in self.rows.values()
        )

    def _lacks_ready_instance(self) -> bool:
        return are_all_standbys(filter(self._is_up, self.rows.values()))

    def _up_message(self, count: int, wanted: int) -> str:
        exited = sum(row.finished for row in self.rows.values() if self._is_up(row))
        if exited and exited == count:
            return f"{name_of(self.desired)} {EXITED}"
        message = f"{name_of(self.desired)} is running: {count - exited} of {wanted}"
        message += f", {exited} {EXITED}" if exited else ""
        if not self.desired.update.allow_standbys:
            return message
        ready = sum(row.routable for row in self.rows.values() if self._is_up(row))
        return f"{message}, {ready} ready"

    def _settled_at(self) -> float:
        """Return when the instances will have run long enough.

        After a finished rollout they already have, because the brain has waited for them.
        """
        if self.desired.rollout.state == Rollout.DONE:
            return self.began_at
        return max(self.up_since.values(), default=self.began_at) + SETTLING_S

    def _wanted(self) -> int:
        if not self._is_global():
            return self.desired.instances
        return len({r.index for r in self.rows.values() if r.presence == ActualLrp.ORDINARY})

    def _brain_is_done(self) -> bool:
        """Whether the brain has finished. Only it knows on which cells a GLOBAL LRP must run."""
        if self._is_global():
            return self.desired.rollout.state == Rollout.DONE
        return not self._is_rolling()

    def _trouble_verdict(self, now: float) -> WaitResult | None:
        if not self._is_rolling():
            for row in sorted(self.rows.values(), key=lambda row: row.index):
                if self._crashes_repeatedly(row):
                    return WaitResult(Reason.FAILED, self._crash_line(row))
        return self._placement_verdict(now)

    def _crashes_repeatedly(self, row: ActualLrp) -> bool:
        """Return whether it has crashed as often as an update allows."""
        is_crash = self._is_ours(row) and has_crashed(row)
        return is_crash and fails_update(self.desired, row.crash_count)

    def _crash_line(self, row: ActualLrp) -> str:
        next_try = restart(self.desired.crash_policy, row.crash_count, crashed_at=0.0, now=-1.0)
        wait = (
            f"restarting in {next_try.at:g} s"
            if isinstance(next_try, RestartAt)
            else "no restarts left"
        )
        times = "once" if row.crash_count == 1 else f"{row.crash_count} times"
        return f"{instance_ref(row)} crashed {times}, {wait}: {row.crash_reason}"

    def _placement_verdict(self, now: float) -> WaitResult | None:
        for row in sorted(self.rows.values(), key=lambda row: row.index):
            since = self.refused_since.get(row.index)
            if not is_refused(row):
                continue  # another row with this index has the placement error
            if since is not None and now - since >= PLACEMENT_PATIENCE_S:
                ref = instance_ref(row)
                message = (
                    f"{ref} could not be placed: {row.placement_error}{size_hint(row)}. It starts "
                    f"when a cell can run it. For details: {self._command('explain', ref)}"
                    f"{self._without_more_room()}"
                )
                return WaitResult(Reason.NOT_PLACED, message)
        return None

    def _without_more_room(self) -> str:
        """Return hints that need no extra capacity. None of them causes an outage."""
        if not self._is_rolling():
            count = len(self.up_since)
            if count:
                return f". To scale down: {self._command('lrp scale')} {count}"
            return f". To remove it: {self._command('lrp rm')}"
        ways = self._or_back()
        if starts_first(self.desired):
            update = self._command("lrp update")
            ways += f". To stop each old instance first: {update} --order stop-first"
        return ways

    def deadline(self, now: float) -> float | None:
        """Return the time at which the result may change without any event."""
        moments = [since + PLACEMENT_PATIENCE_S for since in self.refused_since.values()]
        moments += [since + SETTLING_S for since in self.up_since.values()]
        if self._not_listening():
            moments += [since + LISTENING_S for since in self.up_since.values()]
        return min((each for each in moments if each > now), default=None)


@dataclass
class InstanceReplaced(RolloutProgress):
    """Tracks the replacement of one instance, ignoring other instances and any update."""

    index: int = 0

    def _runs(self, row: ActualLrp) -> bool:
        return row.index == self.index and super()._runs(row)

    def _wanted(self) -> int:
        return 1

    def _is_rolling(self) -> bool:
        return False

    def _brain_is_done(self) -> bool:
        return True

    def _lacks_ready_instance(self) -> bool:
        return False

    def _has_old_instance(self) -> bool:
        return False

    def _rollout_verdict(self) -> None:
        return None

    def _up_message(self, count: int, wanted: int) -> str:
        return f"{name_of(self.desired)}/{self.index} is running again"


def _problem(row: ActualLrp) -> str:
    if is_refused(row):
        return row.placement_error
    if row.crash_count and row.state != ActualLrp.RUNNING:
        return f"it crashed: {row.crash_reason}"
    return (
        f"not ready: {row.unready_reason}"
        if row.state == row.RUNNING and row.unready_reason
        else ""
    )


def is_refused(row: ActualLrp | Task) -> bool:
    """Whether the brain found no cell for the instance. False if it waits for a dependency."""
    unplaced = Task.PENDING if isinstance(row, Task) else ActualLrp.UNCLAIMED
    if row.state != unplaced or row.placed_cell_id or not row.placement_error:
        return False
    return row.placement_obstacle != PlacementObstacle.WAITS_FOR_DEPENDENCY


def _replaced_by(other: ActualLrp, row: ActualLrp) -> bool:
    same_place = (other.process_guid, other.index) == (row.process_guid, row.index)
    return (
        same_place and other.instance_guid != row.instance_guid and other.state == ActualLrp.CRASHED
    )
