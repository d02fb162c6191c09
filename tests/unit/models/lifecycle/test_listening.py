"""Instances are compared by the ports on which they listen, for traffic and for replacement."""

from typing import Any

import pytest

from diegod.internal.v1.ring_pb2 import ServiceInstance
from diegod.models.lifecycle.retirement import may_finish_requests, may_stop
from diegod.models.network.instance_preference import preferred
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Listening


def ports(opened: str, closed: str = "") -> Listening:
    return Listening(open_ports=map(int, opened), closed_ports=map(int, closed))


#: The old instance, the new one, and whether the new one can take over.
PAIRS = [
    (ports("1"), ports("", "1"), False),
    (ports("1"), ports("1"), True),
    (ports("", "1"), ports("", "1"), True),  # the app never listens
    (ports("1", "2"), ports("1", "2"), True),  # it never listens on one port
    (ports("12"), ports("2", "1"), False),  # its metrics port opens first
    (ports("1"), ports("1", "2"), True),  # the update adds an unused port
    (ports("1"), ports("", "2"), False),  # the update changes the port
    (ports("1"), ports("2"), True),
    (ports("1"), Listening(), True),  # its cell does not report ports
]


def replaced(old: Listening, new: Listening, **update: Any) -> bool:
    common: dict[str, Any] = {"state": "RUNNING", "routable": True, "cell_id": "c"}
    leaving = ActualLrp(instance_guid="old", presence="EVACUATING", listening=old, **common)
    coming = ActualLrp(instance_guid="new", listening=new, **common)
    desired = DesiredLrp(instances=1, update=update)
    return may_stop(leaving, desired, [leaving, coming], lambda _: Cell(state="PRESENT"), 10**12)[0]


@pytest.mark.parametrize(("old", "new", "takes_over"), PAIRS)
def test_a_listening_instance_is_replaced_only_by_a_listening_one(
    old: Listening, new: Listening, takes_over: bool
) -> None:
    assert replaced(old, new) is takes_over
    assert replaced(old, new, allow_standbys=True)


@pytest.mark.parametrize(("old", "new", "takes_over"), PAIRS)
def test_an_instance_receives_traffic_once_it_listens(
    old: Listening, new: Listening, takes_over: bool
) -> None:
    instances = [
        ServiceInstance(instance_guid=guid, state="SERVING", listening=listening)
        for guid, listening in (("old", old), ("new", new))
    ]
    assert set(preferred(instances)) == ({"old", "new"} if takes_over else {"old"})


VOLUME = {"volumes": [{"written": True}]}
STOP_FIRST = {"order": "STOP_FIRST"}


@pytest.mark.parametrize(
    ("desired", "may_finish"),
    [
        (DesiredLrp(instances=1), True),
        (DesiredLrp(instances=0), True),
        (DesiredLrp(instances=1, update=STOP_FIRST), False),
        (DesiredLrp(instances=1, update=STOP_FIRST, stopped=True), True),
        (DesiredLrp(instances=3, update=STOP_FIRST), True),
        (DesiredLrp(instances=3, update={"strategy": "RECREATE"}, definition_revision=2), False),
        (DesiredLrp(instances=3, needs=VOLUME), False),
        (DesiredLrp(instances=1, needs=VOLUME, stopped=True), False),
        (DesiredLrp(instances=1, needs=VOLUME, stopped=True, routes={"http": [{}]}), True),
    ],
)
def test_stopping_instance_finishes_its_requests_unless_that_prolongs_an_outage(
    desired: DesiredLrp, may_finish: bool
) -> None:
    assert may_finish_requests(ActualLrp(state="RUNNING"), desired) is may_finish
    assert not may_finish_requests(ActualLrp(state="RUNNING", unhealthy_reason="hung"), desired)
