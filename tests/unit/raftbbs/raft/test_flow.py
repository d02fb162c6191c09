"""Flow control for the entries in flight to one peer."""

from diegod.raftbbs.raft.flow import Flow


def test_sending_stops_at_the_in_flight_limit_and_resumes_on_acknowledgement() -> None:
    flow = Flow(100)
    flow.sent(5, 60)
    assert flow.has_capacity
    flow.sent(9, 60)
    assert not flow.has_capacity
    flow.acknowledged(4)
    assert not flow.has_capacity
    flow.acknowledged(8)
    assert flow.has_capacity
    flow.sent(10, 40)
    assert not flow.has_capacity
    flow.clear()
    assert flow.has_capacity
