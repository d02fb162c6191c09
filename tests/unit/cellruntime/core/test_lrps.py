"""The lifecycle of an instance on a cell, as event sequences and as Diego's state table."""

import pytest

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.container_record import Phase
from diegod.contracts.backend import Exit
from diegod.internal.v1.command_pb2 import Outcome
from diegod.models.errors import Reason
from diegod.v1.record_pb2 import ActualLrp
from tests.unit.cellruntime.core.play import OTHER, TCP, L, Play, instance


def test_an_instance_without_checks_starts_in_the_expected_steps() -> None:
    play = Play()
    assert play.see(instance()) == [f"Prepare {L}", "Submit claim_instance"]
    assert play.answer(Outcome(actual_lrp=instance("CLAIMED", revision=10))) == []
    assert play.feed(e.Prepared(L, "10.9.0.3")) == [f"Record granted {L}"]
    assert play.feed(e.Recorded(L, Phase.GRANTED)) == [f"Create {L}"]
    assert play.feed(e.Created(L)) == [f"Record starting {L}"]
    assert play.feed(e.Recorded(L, Phase.STARTING)) == [f"Start {L}"]
    assert play.feed(e.Started(L, "10.9.0.3", 1.0)) == [
        f"Record started {L}",
        f"AwaitEnd {L}",
        "Submit start_instance",
    ]
    said = play.commands[-1].start_instance
    assert said.routable
    assert (said.net_info.address, said.net_info.instance_address) == ("10.0.0.1", "10.9.0.3")
    (port,) = said.net_info.ports
    assert (port.name, port.container_port, port.host_port) == ("http", 8080, 61000)
    assert play.answer(Outcome(actual_lrp=instance("RUNNING", revision=11))) == []
    assert play.machine.next_deadline() is None


def test_nothing_is_created_before_the_claim_is_granted() -> None:
    play = Play()
    play.see(instance())
    assert play.feed(e.Prepared(L)) == []
    assert play.unanswered() == []
    assert play.wait(5) == ["Submit claim_instance"]
    claimed = Outcome(actual_lrp=instance("CLAIMED", revision=10))
    assert play.answer(claimed) == [f"Record granted {L}"]


def test_a_rejected_claim_destroys_the_prepared_container() -> None:
    play = Play()
    play.see(instance())
    # The preparation is still in progress.
    assert play.refuse(Reason.ACTUAL_LRP_CANNOT_BE_CLAIMED) == []
    assert play.feed(e.Prepared(L)) == [f"Destroy {L}"]
    assert play.feed(e.Destroyed(L)) == []
    assert play.state(L) == "gone"
    play.feed(e.WatchedTo(9))
    assert play.state(L) == "none"


def test_an_instance_is_reported_as_running_once_its_checks_pass() -> None:
    play = Play()
    assert play.lrp_started(TCP) == [
        *(f"Record started {L}", f"AwaitEnd {L}", f"Probe 0 {L}"),
        "Submit report_address",
    ]
    assert play.feed(e.Probed(L, 0, "connection refused")) == []
    assert play.wait(0.5) == [f"Probe 0 {L}"]
    assert play.feed(e.Probed(L, 0, "")) == ["Submit start_instance"]


def test_an_instance_crashes_if_it_is_not_healthy_in_time() -> None:
    play = Play()
    play.lrp_started(TCP)
    play.feed(e.Probed(L, 0, "connection refused on port 8080"))
    assert play.wait(60) == [f"Record ending {L}"]
    assert play.feed(e.Recorded(L, Phase.ENDING)) == [f"Destroy {L}"]
    assert play.feed(e.Destroyed(L)) == ["Submit crash_instance"]
    reason = "did not become healthy within 60 s: connection refused on port 8080"
    assert play.commands[-1].crash_instance.crash_reason == reason


def unhealthy() -> Play:
    """Set up an instance that has reached its limit of consecutive check failures."""
    play = Play()
    play.lrp_running(TCP)
    assert play.wait(10) == [f"Probe 0 {L}"]
    assert play.feed(e.Probed(L, 0, "no answer")) == []
    assert play.wait(10) == [f"Probe 0 {L}"]
    assert play.feed(e.Probed(L, 0, "no answer")) == ["Submit start_instance"]
    return play


def test_an_unhealthy_instance_is_reported_and_keeps_running() -> None:
    """The cell waits for a stop request, because it cannot see the other instances' health."""
    play = unhealthy()
    said = play.commands[-1].start_instance
    assert (said.unhealthy_reason, said.routable) == ("no answer", True)
    row = instance("RUNNING", revision=12, checks=(TCP,), unhealthy_reason="no answer")
    assert play.answer(Outcome(actual_lrp=row)) == []
    play.wait(10)
    assert play.feed(e.Probed(L, 0, "another word for it")) == []
    play.wait(10)
    assert play.feed(e.Probed(L, 0, "")) == ["Submit start_instance"]
    assert play.commands[-1].start_instance.unhealthy_reason == ""


def test_an_exit_is_a_crash_whatever_its_status() -> None:
    play = Play()
    play.lrp_running()
    assert play.feed(e.Ended(L, Exit(0))) == ["Submit start_instance", f"Record ending {L}"]
    assert play.feed(e.Recorded(L, Phase.ENDING)) == [f"Destroy {L}"]
    assert play.feed(e.Destroyed(L)) == ["Submit crash_instance"]
    assert play.commands[-1].crash_instance.crash_reason == "exited with status 0"
    crashed = instance("CRASHED", revision=12, cell_id="", placed_cell_id="")
    assert play.answer(Outcome(actual_lrp=crashed)) == [f"Forget {L}"]
    play.feed(e.Forgotten(L))
    assert play.machine.used.containers == 0


def test_an_instance_is_stopped_as_its_definition_specifies_and_removed() -> None:
    play = Play()
    play.lrp_running()
    assert play.see(instance("RUNNING", revision=12, stopping=True)) == []
    assert play.wait(3) == [f"Signal INT {L}"]  # gives routers time to stop using it
    assert play.wait(3) == [f"Signal KILL {L}"]
    assert play.feed(e.Ended(L, Exit(137))) == [f"Destroy {L}"]
    assert play.feed(e.Destroyed(L)) == ["Submit remove_instance"]


def test_a_crash_of_a_stopping_instance_is_reported_as_a_removal() -> None:
    play = Play()
    play.lrp_running()
    play.feed(e.Ended(L, Exit(1)))
    play.see(instance("RUNNING", revision=12, stopping=True))
    play.feed(e.Recorded(L, Phase.ENDING))
    assert play.feed(e.Destroyed(L)) == ["Submit remove_instance"]


def test_a_suspect_instance_keeps_running() -> None:
    play = Play()
    play.lrp_running()
    suspect = instance("RUNNING", revision=12, presence=ActualLrp.SUSPECT)
    assert play.see(suspect) == []
    assert play.list_rows(suspect) == []
    assert play.state(L) == "running"


def test_an_instance_missing_from_a_full_listing_is_stopped() -> None:
    play = Play()
    play.lrp_running()
    assert play.list_rows(revision=10) == []  # a listing from a lagging member is ignored
    assert play.after_drain(play.list_rows(revision=50)) == [f"Signal INT {L}"]


def test_an_instance_is_stopped_if_its_start_report_finds_no_row() -> None:
    play = Play()
    play.lrp_started()
    assert play.after_drain(play.refuse(Reason.RESOURCE_NOT_FOUND)) == [f"Signal INT {L}"]
    play.feed(e.Ended(L, Exit(0)))
    assert play.feed(e.Destroyed(L)) == [f"Forget {L}"]


def test_the_current_state_is_reported_again_if_the_row_has_regressed() -> None:
    """After a restore of the BBS its rows may be from before the claim, or before the start."""
    play = Play()
    play.lrp_running()
    assert play.see(instance("UNCLAIMED", revision=2**40)) == ["Submit claim_instance"]
    claimed = instance("CLAIMED", revision=2**40 + 1)
    said = play.answer(Outcome(actual_lrp=claimed))
    assert said == ["Record started l-i9", "Submit start_instance"]  # a record of the new epoch


def test_a_stale_row_is_ignored() -> None:
    play = Play()
    play.lrp_running()
    assert play.see(instance("UNCLAIMED", revision=9)) == []
    assert play.see(instance("CLAIMED", revision=10)) == []


@pytest.mark.parametrize("step", [e.ContainerStep.PREPARE, e.ContainerStep.CREATE])
def test_a_failure_before_the_start_is_reported_as_a_rejection(step: e.ContainerStep) -> None:
    play = Play()
    play.see(instance())
    play.answer(Outcome(actual_lrp=instance("CLAIMED", revision=10)))
    if step is e.ContainerStep.CREATE:
        play.feed(e.Prepared(L))
        play.feed(e.Recorded(L, Phase.GRANTED))
    assert play.feed(e.StepFailed(L, step, "no such rootfs")) == [f"Destroy {L}"]
    assert play.feed(e.Destroyed(L)) == ["Submit reject_instance"]
    assert play.commands[-1].reject_instance.rejection_reason == "no such rootfs"


def test_a_start_that_fails_is_a_crash() -> None:
    play = Play()
    play.see(instance())
    play.answer(Outcome(actual_lrp=instance("CLAIMED", revision=10)))
    for event in (
        e.Prepared(L),
        e.Recorded(L, Phase.GRANTED),
        e.Created(L),
        e.Recorded(L, Phase.STARTING),
        e.StepFailed(L, e.ContainerStep.START, "/nope: no such file"),
        e.Recorded(L, Phase.ENDING),
        e.Destroyed(L),
    ):
        play.feed(event)
    assert play.commands[-1].crash_instance.crash_reason == "/nope: no such file"


# Diego's instance table: each BBS row without a container (test_recovery covers those with one).


@pytest.mark.parametrize(
    ("row", "first", "said"),
    [
        (instance("RUNNING", revision=11), f"Destroy {L}", "crash_instance"),
        (instance("RUNNING", revision=11, stopping=True), f"Destroy {L}", "remove_instance"),
        (instance("CLAIMED", revision=11, stopping=True), f"Destroy {L}", "remove_instance"),
    ],
)
def test_a_missing_container_is_cleaned_up_and_reported(
    row: ActualLrp, first: str, said: str
) -> None:
    play = Play()
    assert play.list_rows(row) == [first]
    assert play.feed(e.Destroyed(L)) == [f"Submit {said}"]


def test_a_claimed_instance_without_a_container_needs_no_second_claim() -> None:
    play = Play()
    assert play.list_rows(instance("CLAIMED", revision=10)) == [f"Prepare {L}"]
    assert play.feed(e.Prepared(L)) == [f"Record granted {L}"]


@pytest.mark.parametrize(
    "row",
    [
        instance("CLAIMED", revision=10, cell_id=OTHER),
        instance("RUNNING", revision=10, cell_id=OTHER),
        instance("UNCLAIMED", revision=10, placed_cell_id=OTHER),
        instance("CRASHED", revision=10),
    ],
)
def test_another_cells_row_is_ignored_if_there_is_no_container(row: ActualLrp) -> None:
    play = Play()
    assert play.list_rows(row) == []
    assert play.state(L) == "none"


@pytest.mark.parametrize(
    "row",
    [
        instance("RUNNING", revision=20, cell_id=OTHER),
        instance("CLAIMED", revision=20, cell_id=OTHER),
        instance("CRASHED", revision=20, cell_id="", placed_cell_id=""),
    ],
)
def test_a_container_is_stopped_if_its_row_belongs_to_another_cell(row: ActualLrp) -> None:
    play = Play()
    play.lrp_running()
    assert play.after_drain(play.see(row)) == [f"Signal INT {L}"]
    play.feed(e.Ended(L, Exit(0)))
    assert play.feed(e.Destroyed(L)) == [f"Forget {L}"]
