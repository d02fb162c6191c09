"""The lines that a command prints while an instance takes long to start or stop."""

from typing import Any

from diegod.deploy.waiting.slow_instances import START_TIMEOUT_HINT, SlowInstances
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp


def watching() -> SlowInstances:
    slow = SlowInstances()
    slow.observe(Change(desired_lrp=DesiredLrp(definition_revision=2, version=1)), 0)
    return slow


def row(state: str, guid: str = "new", **fields: Any) -> Change:
    revision = 2 if guid == "new" else 1
    common: dict[str, Any] = {"process_guid": "web", "cell_id": "c1", "net_info": {"address": "a"}}
    made = ActualLrp(
        instance_guid=guid, state=state, definition_revision=revision, **common, **fields
    )
    return Change(verb=Change.CHANGED, actual_lrp=made)


def test_a_slow_start_is_reported_with_the_flag_before_the_first_attempt_fails() -> None:
    slow = watching()
    slow.observe(row("CLAIMED"), 0)
    slow.observe(row("CLAIMED", unready_reason="refused"), 5)
    assert (slow.due_lines(9), slow.deadline()) == ([], 10)
    first = "  web/0  c1  still starting after 10 s: refused"
    assert slow.due_lines(10) == [first, START_TIMEOUT_HINT]
    assert slow.due_lines(20) == ["  web/0  c1  still starting after 20 s: refused"]
    assert slow.observe(row("CRASHED", crash_reason="late"), 60) == ["  web/0  c1  crashed: late"]


def test_a_closed_port_is_reported_only_if_an_old_instance_listens() -> None:
    slow = watching()
    slow.observe(row("RUNNING", listening={"closed_ports": [80]}), 0)
    assert slow.due_lines(10) == []
    slow.observe(row("RUNNING", "old", listening={"open_ports": [80]}), 10)
    assert slow.due_lines(20) == [
        "  web/0  c1  still starting after 20 s: not listening on port 80"
    ]


def test_a_loopback_listener_is_reported_at_once() -> None:
    slow, change = watching(), row("RUNNING", listening={"loopback_ports": [80]})
    [line] = slow.observe(change, 0)
    assert "listen on 0.0.0.0" in line
    assert slow.observe(change, 1) == []


def test_a_long_drain_is_reported() -> None:
    slow = watching()
    slow.observe(row("RUNNING", "old"), 0)
    slow.observe(row("RUNNING", "old", stopping=True, may_finish_requests=True), 7)
    assert slow.due_lines(16) == []
    assert "still stopping after 10 s" in slow.due_lines(17)[0]
