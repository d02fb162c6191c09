"""When a cell reports a container's address, and when it removes an instance from routing."""

from dataclasses import replace

import pytest

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.container_record import Phase
from diegod.contracts.backend import Exit
from diegod.internal.v1.command_pb2 import Outcome
from diegod.models.errors import Reason
from diegod.models.validation.defaults import fill_defaults
from tests.unit.cellruntime.core.play import TCP, L, Play, T, instance, task

REFUSED = e.Probed(L, 0, "connection refused")


@pytest.mark.parametrize(("has_namespace", "expected"), [(True, "10.9.0.2"), (False, "")])
def test_a_task_reports_its_own_address_with_its_start(has_namespace: bool, expected: str) -> None:
    play = Play()
    state = play.machine.state
    state.facts = replace(state.facts, network_namespace=has_namespace)
    play.see(task())
    play.feed(e.Prepared(T, "10.9.0.2"))
    assert play.feed(e.Recorded(T, Phase.INTENT)) == ["Submit start_task"]
    assert play.commands[-1].start_task.container_address == expected


def test_a_not_yet_healthy_instance_reports_its_address_until_the_bbs_replies() -> None:
    play = Play()
    play.lrp_started(TCP)
    net_info = play.commands[-1].report_address.net_info
    assert (net_info.instance_address, net_info.ports[0].host_port) == ("10.9.0.3", 61000)
    play.unanswered()
    assert play.wait(0.2) == ["Submit report_address"]
    row = instance("CLAIMED", revision=11, checks=(TCP,), net_info=net_info)
    assert play.answer(Outcome(actual_lrp=row)) == []
    assert play.feed(REFUSED) == []


def test_a_rejected_report_does_not_stop_the_instance() -> None:
    play = Play()
    play.lrp_started(TCP)
    assert play.refuse(Reason.INVALID_REQUEST) == []
    assert play.feed(REFUSED) == []
    play.wait(0.5)
    assert play.feed(e.Probed(L, 0, "")) == ["Submit start_instance"]


def test_an_exit_is_reported_before_the_log_is_read_and_only_once() -> None:
    play = Play()
    play.lrp_running(TCP)
    assert play.feed(e.Exited(L)) == ["Submit start_instance"]
    assert not play.commands[-1].start_instance.routable
    # The monitor still considers it routable.
    assert play.see(instance("RUNNING", revision=12, checks=(TCP,), routable=False)) == []
    assert play.feed(e.Ended(L, Exit(1), "boom")) == [f"Record ending {L}"]
    assert play.feed(e.Recorded(L, Phase.ENDING)) == [f"Destroy {L}"]
    assert play.feed(e.Destroyed(L)) == ["Submit crash_instance"]


def test_an_exit_overrides_a_start_that_is_not_answered_yet() -> None:
    play = Play()
    assert play.lrp_started()[-1] == "Submit start_instance"
    play.unanswered()
    assert play.feed(e.Exited(L)) == ["Submit start_instance"]
    assert not play.commands[-1].start_instance.routable
    assert play.wait(10) == []


def test_an_instance_that_was_never_healthy_is_not_reported_as_running_when_it_exits() -> None:
    play = Play()
    play.lrp_started(TCP)
    assert play.feed(e.Exited(L)) == []
    assert play.feed(e.Probed(L, 0, "")) == []


def test_a_host_shutdown_removes_an_instance_from_routing_before_the_stop_signal() -> None:
    play = Play()
    play.lrp_running()
    assert play.feed(e.HostShutsDown()) == ["Submit start_instance", f"Record ending {L}"]
    assert not play.commands[-1].start_instance.routable


@pytest.mark.parametrize("drain_ms", [None, 2000])
def test_an_instance_without_ports_drains_only_if_it_sets_drain_ms(drain_ms: int | None) -> None:
    definition = instance().definition
    del definition.ports[:]
    if drain_ms is not None:
        definition.drain_ms = drain_ms
    fill_defaults(definition)
    play = Play()
    play.see(instance("CLAIMED", revision=10, definition=definition))
    for event in (
        *(e.Prepared(L, "10.9.0.3"), e.Recorded(L, Phase.GRANTED), e.Created(L)),
        *(e.Recorded(L, Phase.STARTING), e.Started(L, "10.9.0.3", 1.0)),
    ):
        play.feed(event)
    done = play.see(instance("RUNNING", revision=12, stopping=True, definition=definition))
    if drain_ms is not None:
        assert done + play.wait(1.9) == []
        done = play.wait(0.2)
    assert done == [f"Signal INT {L}"]
