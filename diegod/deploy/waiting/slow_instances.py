"""Reports why instances take long to start or stop, while a command waits for them. Pure."""

from dataclasses import dataclass, field

from diegod.models.databases.names import volume_name
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.lifecycle.listening import listening_problem, missing_ports
from diegod.models.network.workload_names import name_of
from diegod.status.workload_texts import instance_ref
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Rollout

REPORT_EVERY_S = 10.0
START_TIMEOUT_HINT = (
    "  An instance that is not healthy within its start timeout (default: 60 s) is restarted. "
    "To allow more time, use --start-timeout 5m, or start_timeout_ms in a spec file"
)
_DATABASE_HINT = "  A recovery or a first backup can take minutes. diegod logs shows its progress"
_APP_HINT = (
    "  An instance that is not healthy within its start timeout (default: 60 s) is restarted. "
    "A web process must listen on 0.0.0.0:$PORT, and respond without a server error. To allow "
    "more time, set `timeout` in manifest.yml"
)


@dataclass
class _Wait:
    since: float
    report_at: float
    is_reported: bool = False


@dataclass
class SlowInstances:
    """Tracks the instances of one LRP. `now` comes from any monotonic clock."""

    _rows: dict[str, ActualLrp] = field(default_factory=dict)  # by instance guid
    _waits: dict[str, _Wait] = field(default_factory=dict)
    _on_loopback: set[str] = field(default_factory=set)
    _definition_revision: int = 0
    _is_update: bool = False
    _hint: str = START_TIMEOUT_HINT
    _has_hinted: bool = False

    def observe(self, change: Change, now: float) -> list[str]:
        if change.HasField("desired_lrp"):
            desired = change.desired_lrp
            self._hint = _hint(desired)
            self._definition_revision = desired.definition_revision
            self._is_update = desired.version > 1 and desired.rollout.state != Rollout.DONE
            return []
        row, guid = change.actual_lrp, change.actual_lrp.instance_guid
        before, wait = self._rows.pop(guid, None), self._waits.pop(guid, None)
        if change.verb == Change.REMOVED:
            return []
        self._rows[guid] = row
        if has_crashed(row):  # an update reports every crash itself
            is_news = wait is not None and wait.is_reported and not self._is_update
            return [_line(row, f"crashed: {row.crash_reason}")] if is_news else []
        if wait is None or before is None or before.stopping != row.stopping:
            wait = _Wait(now, now + REPORT_EVERY_S)
        self._waits[guid] = wait
        if row.listening.loopback_ports and self._is_new(row) and guid not in self._on_loopback:
            self._on_loopback.add(guid)
            return [_line(row, f"is {listening_problem(row.listening)}")]
        return []

    def deadline(self) -> float | None:
        return min((wait.report_at for wait in self._waits.values()), default=None)

    def due_lines(self, now: float) -> list[str]:
        """Return a line for each instance that has been waited for since its last line."""
        lines = []
        for guid, wait in self._waits.items():
            if now < wait.report_at:
                continue
            wait.report_at = now + REPORT_EVERY_S
            row = self._rows[guid]
            if text := self._activity(row, f"after {now - wait.since:.0f} s"):
                wait.is_reported = True
                lines.append(_line(row, text))
                if row.state == ActualLrp.CLAIMED and row.HasField("net_info"):
                    lines += [] if self._has_hinted or row.stopping else [self._hint]
                    self._has_hinted = True
        return lines

    def _activity(self, row: ActualLrp, after: str) -> str:
        if row.stopping:
            has_requests = (row.may_finish_requests or row.pauses_requests) and row.net_info.ports
            why = ": it finishes its requests first" if has_requests else ""
            return f"still stopping {after}{why}"
        if not self._is_new(row):
            return ""
        if row.state == ActualLrp.CLAIMED:
            return f"still starting {after}" + (row.unready_reason and f": {row.unready_reason}")
        if row.health == ActualLrp.STARTING:
            return f"still starting {after}: its health command has not passed yet"
        if row.listening.closed_ports and missing_ports(row.listening, self._old_open_ports()):
            return f"still starting {after}: {listening_problem(row.listening)}"
        return ""

    def _is_new(self, row: ActualLrp) -> bool:
        return row.definition_revision == self._definition_revision and not row.stopping

    def _old_open_ports(self) -> set[int]:
        old = (row for row in self._rows.values() if not self._is_new(row))
        return {port for row in old for port in row.listening.open_ports}


def _hint(lrp: DesiredLrp) -> str:
    if any(use.volume == volume_name(lrp.domain, name_of(lrp)) for use in lrp.needs.volumes):
        return _DATABASE_HINT
    return _APP_HINT if lrp.app else START_TIMEOUT_HINT


def _line(row: ActualLrp, text: str) -> str:
    return "  " + "  ".join(filter(None, (instance_ref(row), row.cell_id, text)))
