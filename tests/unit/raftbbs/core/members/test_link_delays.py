"""Which machine a member names when round trips take longer than usual."""

import pytest

from diegod.raftbbs.core.members.link_delays import LinkDelays

MACHINES = {name: name for name in ("m1", "m2", "m3")}


def named(*rounds: dict[str, float]) -> list[str]:
    """Each round has new connections, with 1 ms unless it specifies another time."""
    delays = LinkDelays()
    for times in rounds:
        delays.record({ip: [(s, s)] for ip, s in (dict.fromkeys(MACHINES, 0.001) | times).items()})
    return [each.about for each in delays.alarms("m1", MACHINES)]


@pytest.mark.parametrize(
    ("times", "expected"),
    [
        ({"m2": 0.2}, ["machine/m2"]),
        ({"m2": 0.2, "m3": 0.2}, ["machine/m1"]),
        ({"m2": 0.2, "m3": 0.09}, []),
        ({"m2": 0.05}, []),
        ({"laptop": 0.5}, []),
    ],
)
def test_the_machine_that_all_slow_paths_share_is_named(times, expected):
    assert named({"laptop": 0.01}, *[times] * 5) == expected


def test_a_distant_machine_or_a_short_transfer_raises_no_alarm():
    slow = {"m2": 0.2}
    assert named(*[slow] * 10) == []
    assert named({}, *[slow] * 4, {}, *[slow] * 4) == []


def test_the_alarm_lasts_for_hours_but_a_longer_route_is_accepted_eventually():
    assert named({}, *[{"m2": 0.2}] * 3600)
    assert not named({}, *[{"m2": 0.2}] * 11_000)
