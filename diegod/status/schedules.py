"""Computes the status of a task schedule."""

from diegod.models.timestamps import seconds
from diegod.status.facts import RecordStatus, StatusFacts, at_rest, by_brain
from diegod.v1.record_pb2 import TaskSchedule


def of_schedule(schedule: TaskSchedule, facts: StatusFacts, now: float) -> RecordStatus:
    if schedule.paused_with_app:
        return at_rest(f"paused until its app starts: diegod app start {schedule.app}")
    if schedule.paused:
        return at_rest(f"paused. To resume it: diegod task schedule resume {schedule.name}")
    if not schedule.cron:
        return at_rest(f"runs only on demand: diegod task dispatch {schedule.name}")
    if schedule.HasField("next_retry_at"):
        retry_at = seconds(schedule.next_retry_at)
        number, most = schedule.last_retry + 1, schedule.last_retry + schedule.retries_left
        if facts.next_slot is None or max(retry_at, now) < facts.next_slot:
            return at_rest(f"the last run failed; waiting for retry {number} of {most}", retry_at)
    if facts.next_slot is None:
        return at_rest("no more runs are scheduled")
    if facts.next_slot > now:
        return at_rest("waiting for the next scheduled run", facts.next_slot)
    late_at = facts.next_slot + schedule.late_ms / 1000
    return by_brain(facts, "a run is due; it will be started, or recorded as missed", late_at, now)
