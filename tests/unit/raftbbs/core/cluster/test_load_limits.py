"""What a leader takes on, and what it still serves when it is short of something."""

from typing import Any

import pytest

from diegod.raftbbs.core import RULES
from diegod.raftbbs.core.cluster.load_limits import (
    MAKES_ROOM,
    NEW_DATA,
    NEW_WORK,
    LoadLimits,
    MemberLoad,
    refusal,
    short_of_disk,
)

LIMITS = LoadLimits(
    queued_writes=10,
    queued_bytes=1000,
    backlog_entries=100,
    free_disk_bytes=4000,
    store_room_bytes=4000,
)
IDLE = MemberLoad(
    queued_writes=0,
    queued_bytes=0,
    backlog_entries=0,
    free_disk_bytes=1 << 40,
    store_room_bytes=1 << 40,
)
SHORT_OF = ("free_disk_bytes", "store_room_bytes")


def _load(**changed: int) -> MemberLoad:
    fields: dict[str, Any] = {name: getattr(IDLE, name) for name in MemberLoad.__slots__}
    return MemberLoad(**fields | changed)


def test_an_idle_leader_takes_everything() -> None:
    for kind in RULES:
        assert refusal({kind}, IDLE, LIMITS) == ""


@pytest.mark.parametrize("kind", ["desire_task", "delete_task"])
@pytest.mark.parametrize("load", [_load(queued_writes=10), _load(queued_bytes=1000)])
def test_a_full_queue_takes_nothing(load: MemberLoad, kind: str) -> None:
    assert "are queued" in refusal({kind}, load, LIMITS)


@pytest.mark.parametrize("kind", sorted(RULES))
@pytest.mark.parametrize("what", SHORT_OF)
def test_each_kind_of_command_when_new_work_is_refused(kind: str, what: str) -> None:
    refused = refusal({kind}, _load(**{what: 3999}), LIMITS)
    assert bool(refused) == (kind in NEW_WORK)


@pytest.mark.parametrize("kind", sorted(RULES))
@pytest.mark.parametrize("what", SHORT_OF)
def test_only_new_data_is_rejected_on_a_full_disk(kind: str, what: str) -> None:
    refused = refusal({kind}, _load(**{what: 999}), LIMITS)
    assert bool(refused) == (kind in NEW_DATA)


@pytest.mark.parametrize("kind", sorted(RULES))
def test_each_kind_of_command_when_the_log_runs_ahead(kind: str) -> None:
    refused = refusal({kind}, _load(backlog_entries=100), LIMITS)
    assert bool(refused) == (kind not in MAKES_ROOM)


def test_one_write_of_new_work_spoils_the_batch() -> None:
    load = _load(free_disk_bytes=3999)
    assert refusal({"delete_task", "desire_task"}, load, LIMITS)
    assert not refusal({"delete_task", "start_task"}, load, LIMITS)


def test_the_edge_of_too_little_disk() -> None:
    assert not short_of_disk(_load(free_disk_bytes=4000), LIMITS)
    assert short_of_disk(_load(free_disk_bytes=3999), LIMITS)


def test_what_is_named_is_a_command() -> None:
    assert set(RULES) >= NEW_DATA | MAKES_ROOM
    assert not NEW_DATA & MAKES_ROOM
