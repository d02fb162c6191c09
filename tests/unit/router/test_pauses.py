"""A router holds requests during a planned restart, and during no other gap."""

import pytest

from diegod.internal.v1.ring_pb2 import WatchServicesReply
from diegod.models.network.service_directory import ServiceDirectory
from diegod.raftbbs.api.service_feed.rows import add_proxy_rows
from diegod.router.pauses import PAUSE_S_MAX
from diegod.router.table import RouteTables
from diegod.v1.definition_pb2 import PortMapping
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp, Listening, Rollout

STOPPING = {"routable": False, "stopping": True}


def lrp(**fields: object) -> Change:
    given = {"instances": 1, "version": 2, **fields}
    row = DesiredLrp(process_guid="web", virtual_address="240.0.0.0", **given)
    row.ports.append(PortMapping(name="http", container_port=8080))
    row.needs.volumes.add(volume="uploads", written=True)
    return Change(verb=Change.CHANGED, desired_lrp=row)


def instance(guid: str, verb: int = Change.CHANGED, **fields: object) -> Change:
    given = {"state": ActualLrp.RUNNING, "routable": True, **fields}
    row = ActualLrp(process_guid="web", instance_guid=guid, **given)
    row.net_info.address = "10.0.0.1"
    row.net_info.ports.add(name="http", container_port=8080, host_port=61000)
    return Change(verb=verb, actual_lrp=row)


class Router:
    """Receives the changes of the BBS, as the service feed sends them."""

    def __init__(self, *rows: Change) -> None:
        self.directory, self.tables = ServiceDirectory(), RouteTables(str)
        self.holds_at_start = self.holds(*rows)

    def holds(self, *changes: Change, now: float = 0.0) -> bool:
        reply = WatchServicesReply(rows_end=not self.directory.has_snapshot)
        for change in changes:
            add_proxy_rows(reply, change)
        self.directory.take(reply)
        return any(each.is_paused for each in self.tables.table(self.directory, now).ports)


def paused() -> Router:
    router = Router(lrp(), instance("old"))
    assert not router.holds_at_start
    assert router.holds(instance("old", **STOPPING))
    assert router.holds(instance("old", Change.REMOVED))
    return router


def test_a_pause_lasts_until_the_replacement_listens() -> None:
    router = paused()
    assert router.holds(instance("new", routable=False))
    assert router.holds(instance("new", listening=Listening(closed_ports=[8080])))
    assert not router.holds(instance("new", listening=Listening(open_ports=[8080])))
    assert router.tables.pauses.next_deadline is None
    assert not router.holds(instance("new", routable=False))


@pytest.mark.parametrize(
    "change",
    [
        instance("new", state=ActualLrp.CRASHED),
        lrp(stopped=True),
        lrp(instances=0),
        lrp(removing=True),
    ],
    ids=["crash", "stop", "scale", "removal"],
)
def test_a_pause_ends_when_no_replacement_is_coming(change: Change) -> None:
    router = paused()
    assert not router.holds(change)
    assert not router.holds(lrp())


def test_a_pause_has_a_limit_even_if_the_old_instance_never_exits() -> None:
    router = Router(lrp(), instance("old"))
    assert router.holds(instance("old", **STOPPING), now=5)
    assert router.tables.pauses.next_deadline == 5 + PAUSE_S_MAX
    assert router.holds(lrp(version=3), now=4 + PAUSE_S_MAX)
    assert not router.holds(now=5 + PAUSE_S_MAX)
    assert not router.holds(lrp(version=4), now=6 + PAUSE_S_MAX)


@pytest.mark.parametrize(
    "changes",
    [
        [instance("old", routable=False), instance("old", state=ActualLrp.CRASHED)],
        [instance("old", unhealthy_reason="hung", **STOPPING)],
        [lrp(stopped=True), instance("old", **STOPPING)],
        [instance("new"), instance("old", **STOPPING), instance("new", routable=False)],
        [instance("old", routable=False), instance("surplus", index=1, **STOPPING)],
    ],
    ids=["crash", "unhealthy", "stop", "start-first", "scaled-down"],
)
def test_other_gaps_are_no_pause(changes: list[Change]) -> None:
    router = Router(lrp(), instance("old"))
    assert not any(router.holds(each) for each in changes)


def test_a_router_that_starts_during_the_gap_continues_the_pause() -> None:
    rolling = Rollout(state=Rollout.ROLLING)
    assert Router(lrp(rollout=rolling)).holds_at_start
    assert not Router(lrp(rollout=rolling), instance("old")).holds_at_start
    assert not Router(lrp(rollout=rolling, version=1)).holds_at_start
    assert not Router(lrp()).holds_at_start
