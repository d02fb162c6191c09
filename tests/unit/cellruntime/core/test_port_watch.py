"""The cell reports which ports of an instance accept connections, and why a start is slow."""

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.sockets import SocketTable, TcpListener
from diegod.internal.v1.command_pb2 import Outcome
from diegod.v1.record_pb2 import Listening
from tests.unit.cellruntime.core.play import TCP, L, Play, instance

READ, REPORT = f"ReadSockets {L}", "Submit start_instance"
CLOSED, OPEN = Listening(closed_ports=[8080]), Listening(open_ports=[8080])


def read(play: Play, *listeners: TcpListener) -> list[str]:
    return play.feed(e.SocketsRead(L, SocketTable(listeners)))


def store(play: Play, revision: int) -> Listening:
    """Answer the last report as the BBS does, and return it."""
    listening = play.commands[-1].start_instance.listening
    play.answer(Outcome(actual_lrp=instance("RUNNING", revision=revision, listening=listening)))
    return listening


def started() -> Play:
    play = Play(reads_sockets=True)
    assert READ in play.lrp_started()
    return play


def test_a_port_is_closed_until_the_app_listens_and_is_not_watched_after_that() -> None:
    play = started()
    assert store(play, 11) == CLOSED
    assert read(play, TcpListener(9999)) == []
    assert play.wait(20) == [READ]
    assert read(play, TcpListener(8080)) == [REPORT]
    assert store(play, 12) == OPEN
    assert play.machine.next_deadline() is None


def test_an_app_that_never_listens_keeps_running() -> None:
    play = started()
    store(play, 11)
    for _ in range(30):
        assert read(play) == []
        assert play.wait(10) == [READ]
    assert play.state(L) == "running"


def test_a_loopback_listener_is_reported_as_such() -> None:
    play = started()
    store(play, 11)
    read(play, TcpListener(8080, is_loopback=True))
    assert store(play, 12) == Listening(closed_ports=[8080], loopback_ports=[8080])


def test_no_port_is_closed_if_the_sockets_cannot_be_read() -> None:
    play = started()
    store(play, 11)
    assert play.feed(e.SocketsRead(L, None)) == [REPORT]
    assert not play.commands[-1].start_instance.HasField("listening")


def test_a_health_check_replaces_the_port_watch() -> None:
    play = Play(reads_sockets=True)
    assert READ not in play.lrp_started(TCP)
    play.feed(e.Probed(L, 0, ""))
    assert play.commands[-1].start_instance.listening == OPEN


def test_the_reason_for_a_slow_start_is_reported_once() -> None:
    play = Play()
    play.lrp_started(TCP)
    claimed = Outcome(actual_lrp=instance("CLAIMED", revision=11, checks=(TCP,)))
    play.answer(claimed)
    assert play.feed(e.Probed(L, 0, "refused")) == []
    play.wait(5)
    assert play.feed(e.Probed(L, 0, "refused")) == ["Submit report_address"]
    assert play.commands[-1].report_address.unready_reason == "refused"
    play.answer(claimed)
    play.wait(5)
    assert play.feed(e.Probed(L, 0, "refused")) == []
