"""A stopping instance drains until it is idle, up to a limit."""

from typing import Any

import pytest

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.container_record import Phase
from diegod.cellruntime.core.draining import POLL_S
from diegod.cellruntime.core.sockets import SocketTable, TcpConnection, TcpListener
from diegod.cellruntime.records.record_json import decode, encode
from diegod.contracts.backend import ContainerState, ContainerStatus
from tests.unit.cellruntime.core.play import TCP, L, Play, instance

READ, SIGNAL = [f"ReadSockets {L}"], [f"Signal INT {L}"]
FROM_ROUTER = TcpConnection(8080, received_ago_s=20, sent_ago_s=19)


def pooled(**fields: Any) -> TcpConnection:
    return TcpConnection(8080, is_from_container=True, **fields)


def stopping(
    *, may_finish: bool = True, pauses: bool = False, unhealthy: str = "", **definition: int
) -> Play:
    play = Play(reads_sockets=True)
    play.lrp_running(TCP)
    row = instance("RUNNING", revision=12, checks=(TCP,), stopping=True, routable=False)
    row.may_finish_requests, row.unhealthy_reason = may_finish and not pauses, unhealthy
    row.pauses_requests = pauses
    for name, value in definition.items():
        setattr(row.definition, name, value)
    play.see(row)
    return play


def read(play: Play, *connections: TcpConnection, is_host_network: bool = False) -> list[str]:
    table = SocketTable((TcpListener(8080), TcpListener(9000)), connections, is_host_network)
    return play.feed(e.SocketsRead(L, table, with_connections=True))


def test_the_drain_ends_with_the_last_request() -> None:
    play = stopping()
    assert play.wait(2.9) == []
    assert play.wait(0.2) == READ
    assert read(play, FROM_ROUTER) == []
    assert play.wait(20) == READ
    assert read(play) == SIGNAL


@pytest.mark.parametrize(("definition", "limit_s"), [({}, 30), ({"drain_timeout_ms": 90_000}, 90)])
def test_a_busy_instance_stops_at_the_limit(definition: dict[str, int], limit_s: int) -> None:
    play = stopping(**definition)
    assert play.wait(limit_s - POLL_S) == READ
    assert read(play, FROM_ROUTER) == []
    assert play.wait(POLL_S) == SIGNAL


def test_a_reading_that_never_arrives_does_not_extend_the_limit() -> None:
    play = stopping()
    assert play.wait(3) == READ
    assert play.wait(27) == SIGNAL
    assert read(play) == []


@pytest.mark.parametrize(
    ("connection", "is_busy"),
    [
        (FROM_ROUTER, True),
        (TcpConnection(9000), True),  # an undeclared port on which it listens
        (TcpConnection(41234), False),  # its own connection to a database
        (TcpConnection(8080, is_loopback=True), False),
        (TcpConnection(8080, received_ago_s=600, sent_ago_s=600), False),
        (pooled(received_ago_s=0.5, sent_ago_s=0.4), False),
        (pooled(received_ago_s=20, sent_ago_s=25, is_unanswered=True), True),
        (pooled(received_ago_s=20, sent_ago_s=20, unsent_bytes=5000), True),
        (pooled(received_ago_s=20, sent_ago_s=0.5), True),  # a streamed response
        (pooled(received_ago_s=20, sent_ago_s=5), False),
    ],
)
def test_connections_are_classified_as_busy_or_idle(
    connection: TcpConnection, is_busy: bool
) -> None:
    play = stopping()
    play.wait(3)
    assert read(play, connection) == ([] if is_busy else SIGNAL)


@pytest.mark.parametrize(
    ("fields", "drain_s"),
    [
        ({"is_unanswered": True, "sent_ago_s": 20}, 30),
        ({"is_unanswered": True, "sent_ago_s": 20, "sent_bytes": 25}, 30),
        ({"received_ago_s": 20, "sent_bytes": 9000, "unsent_bytes": 5000}, 30),
        ({"is_unanswered": True, "received_ago_s": 4, "sent_ago_s": 4, "sent_bytes": 900}, 10),
        ({"received_ago_s": 20, "sent_ago_s": 0.5, "sent_bytes": 900}, 10),
        ({"received_ago_s": 20, "sent_ago_s": 19, "sent_bytes": 130}, 3),
        ({"received_ago_s": 0.2, "sent_ago_s": 0.1, "sent_bytes": 900}, 3),
    ],
    ids=["upload", "100-continue", "download", "read", "stream", "websocket", "chat"],
)
def test_a_pause_waits_for_requests_but_not_for_websockets(
    fields: dict[str, Any], drain_s: int
) -> None:
    play, waited_s = stopping(pauses=True), 3.0
    instructions = play.wait(waited_s)
    while instructions == READ and not (instructions := read(play, TcpConnection(8080, **fields))):
        waited_s += POLL_S
        instructions = play.wait(POLL_S)
    assert (instructions, waited_s) == (SIGNAL, drain_s)


def test_a_pause_waits_for_every_connection_with_an_explicit_timeout() -> None:
    play = stopping(pauses=True, drain_timeout_ms=20_000)
    assert play.wait(15) == READ
    assert read(play, FROM_ROUTER) == []


def test_a_drain_on_the_host_network_checks_only_the_instances_ports() -> None:
    play = stopping()
    play.wait(3)
    assert read(play, TcpConnection(8080, is_loopback=True), is_host_network=True) == []
    play.wait(POLL_S)
    assert read(play, TcpConnection(9000), is_host_network=True) == SIGNAL


def test_unreadable_sockets_end_the_drain() -> None:
    play = stopping()
    play.wait(3)
    assert play.feed(e.SocketsRead(L, None, with_connections=True)) == SIGNAL


def test_a_late_list_of_listeners_is_not_mistaken_for_an_idle_instance() -> None:
    assert stopping().feed(e.SocketsRead(L, SocketTable())) == []


def test_a_drain_prolongs_an_outage_only_with_an_explicit_timeout() -> None:
    assert stopping(may_finish=False).wait(3) == SIGNAL
    assert stopping(may_finish=False, drain_timeout_ms=30_000).wait(3) == READ
    assert stopping(may_finish=False, unhealthy="hung", drain_timeout_ms=30_000).wait(3) == SIGNAL


def test_the_drain_can_be_turned_off() -> None:
    assert stopping(drain_timeout_ms=0).wait(3) == SIGNAL
    assert stopping(drain_ms=0).wait(0) == SIGNAL


def test_a_host_shutdown_ends_the_drain() -> None:
    play = stopping()
    play.feed(e.HostShutsDown())
    play.wait(3)
    assert read(play, FROM_ROUTER) == SIGNAL


def adopted_without_a_row(play: Play, *, is_listed_first: bool = False) -> tuple[Play, list[str]]:
    """Restart the agent. Return the new one, and what it does when it finds the row gone."""
    record = decode(encode(play.container(L).record(Phase.STARTED)))
    new = Play(reads_sockets=True)
    new.feed(e.Recovered((record,), (L,), 1000.0))
    inspected = e.Inspected(L, ContainerStatus(L, ContainerState.RUNNING))
    if is_listed_first:
        return new, new.list_rows() + new.feed(inspected)
    return new, new.feed(inspected) + new.list_rows()


@pytest.mark.parametrize("is_listed_first", [False, True])
def test_a_new_agent_drains_an_instance_that_was_replaced(is_listed_first: bool) -> None:
    old = Play(reads_sockets=True)
    old.lrp_running(TCP)
    play, instructions = adopted_without_a_row(old, is_listed_first=is_listed_first)
    assert instructions == [f"AwaitEnd {L}"]
    assert play.wait(3) == READ
    assert read(play, FROM_ROUTER) == []
    assert play.wait(1) == READ
    assert read(play) == SIGNAL


def test_a_cell_that_reconnects_drains_an_instance_that_was_replaced() -> None:
    play = Play(reads_sockets=True)
    play.lrp_running(TCP)
    assert play.list_rows() == []
    assert play.wait(3) == READ
    assert read(play) == SIGNAL


def test_a_replaced_instance_that_writes_to_a_volume_stops_at_once() -> None:
    old, row = Play(reads_sockets=True), instance()
    row.needs.volumes.add(volume="data", written=True)
    old.see(row)
    old.lrp_running()
    assert SIGNAL[0] in adopted_without_a_row(old)[1]
