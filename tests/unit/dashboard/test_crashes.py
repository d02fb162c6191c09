"""A repeated crash is shown once, with a count."""

import pytest

from diegod.dashboard.crashes import (
    crash_groups,
    with_crashes_folded,
    without_reasons,
)
from diegod.raftbbs.store.stories import KEPT
from diegod.v1.record_pb2 import ActualLrp, Change, Transition
from diegod.views.story_lines import Line, of_transition
from tests.unit.cli import records

REFUSED = "exited with status 3; last output: 12:00:0{} connection refused"


def crashed(index: int, count: int, reason: str) -> ActualLrp:
    return records.an_instance(
        index, state=ActualLrp.CRASHED, routable=False, crash_count=count, crash_reason=reason
    )


def story(*reasons: str) -> list[Line]:
    """Return the story of an instance that starts, crashes and is removed, once per reason."""
    transitions = []
    for reason in reasons:
        transitions += [
            Transition(state="RUNNING", cell_id="cell-1"),
            Transition(state="CRASHED", cell_id="cell-1", detail=reason),
            Transition(state="CRASHED", verb=Change.REMOVED, detail=reason),
        ]
    for revision, each in enumerate(transitions, 1):
        each.revision = revision
    return [of_transition(each) for each in transitions]


def events(lines: list[Line]) -> list[str]:
    return [line.what for line in with_crashes_folded(lines)]


def test_instances_are_grouped_by_reason() -> None:
    rows = [crashed(index, 4, REFUSED.format(index)) for index in range(10)]
    rows.append(records.an_instance(10, crash_count=1, crash_reason="exited with status 137"))
    rows += [crashed(11, 2, "exited with status 1"), records.an_instance(12)]
    groups = crash_groups(rows)
    assert [(each["count"], each["is_current"]) for each in groups] == [
        (40, True),
        (2, True),
        (1, False),
    ]
    assert (len(groups[0]["instances"]), groups[0]["more"]) == (8, 2)


@pytest.mark.parametrize(
    ("text", "shortened"),
    [
        (
            f"paused (crashed 9 times: {REFUSED.format(1)}). Resume",
            "paused (crashed 9 times). Resume",
        ),
        (f"restarted after 9 crashes ({REFUSED.format(2)})", "restarted after 9 crashes"),
        ("crashed once: exited with status 1", "crashed once"),
        ("crashed once: exited with status 137", "crashed once: exited with status 137"),
    ],
)
def test_other_texts_do_not_repeat_a_listed_reason(text: str, shortened: str) -> None:
    rows = [crashed(0, 9, REFUSED.format(7)), crashed(1, 1, "exited with status 1")]
    assert without_reasons(text, rows) == shortened


def test_a_crash_loop_is_collapsed_to_one_line() -> None:
    folded = with_crashes_folded(story(*map(REFUSED.format, range(5))))
    assert [line.what for line in folded] == ["RUNNING", "CRASHED 5 times"]
    assert folded[-1].why.startswith(REFUSED.format(4))


def test_a_single_crash_is_not_folded() -> None:
    lines = story("exited with status 1", "exited with status 2")
    assert with_crashes_folded(lines) == lines


def test_each_crash_reason_gets_its_own_line() -> None:
    lines = story("exited with status 1", "exited with status 1", *["out of memory"] * 3)
    assert events(lines) == ["RUNNING", "CRASHED 2 times", "RUNNING", "CRASHED 3 times"]


def test_the_action_of_a_user_stays_visible() -> None:
    lines = story(*["exited with status 1"] * 4)
    lines.insert(6, of_transition(Transition(revision=6, state="UNCLAIMED", by="user/alice")))
    assert events(lines) == [
        *("RUNNING", "CRASHED 2 times", "UNCLAIMED", "RUNNING", "CRASHED 2 times"),
    ]


def test_the_count_of_a_truncated_story_is_a_minimum() -> None:
    lines = story(*["exited with status 1"] * KEPT)
    assert events(lines[-KEPT:]) == ["CRASHED at least 17 times"]
    assert events(lines[-KEPT + 1 :])[-1] == "CRASHED 16 times"
