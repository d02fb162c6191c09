"""Pins the text that goes into the state hash. If a test here fails, restore the old wording.

Members of different releases must write the same bytes: see `diegod.raftbbs.core.stored_text`.
"""

from pathlib import Path
from typing import Any

import pytest

from diegod.models.definitions.features import HOST_ACCESS
from diegod.models.network import claims, routes
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.core import stored_text
from diegod.raftbbs.core.cluster.machines import AUTHORITY_KEY
from diegod.raftbbs.core.kinds import KINDS
from diegod.raftbbs.core.lrps.instance_rows import instance_guid
from diegod.raftbbs.core.resources.secrets import secret_key
from diegod.raftbbs.core.schedules.slot_tasks import slot_guid, step_guids
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp, Rollout, Task, TaskSchedule
from tests.unit.raftbbs.core.lrp_scenario import Web
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

CONSTANTS = {
    "RESTORED": "cluster restored",
    "RECOVERED": "quorum recovered",
    "TASK_CANCELLED": "task was cancelled",
    "DEPLOYMENT_ABANDONED": "task was cancelled, because its deployment was interrupted",
    "ARRAY_STOPPED": "task was cancelled, because its array was stopped",
    "APP_REMOVED": "task was cancelled, because its app was removed",
    "RELEASE_ABANDONED": "the deployment was interrupted",
    "LRP_REMOVING": "REMOVING",
    "LRP_STOPPED": "STOPPED",
    "CELL_DRAINING": "DRAINING",
    "CELL_CORDONED": "CORDONED",
    "SCHEDULE_PAUSED": "PAUSED",
    "SCHEDULE_ACTIVE": "ACTIVE",
    "INSTANCE_FINISHED": "EXITED",
    "INSTANCE_STOPPING": "asked to stop",
    "CELL_LOSS_ACCEPTED": "loss accepted",
}

CALLS: list[tuple[str, tuple[Any, ...], str]] = [
    ("release_undone", ("",), "the deployment was interrupted"),
    (
        "release_undone",
        ("web/0 crashed",),
        "the deployment was interrupted, and then web/0 crashed",
    ),
    ("cannot_isolate", ("it uses exec",), "cannot enforce domain isolation: it uses exec"),
    ("cannot_isolate", ("",), "cannot enforce domain isolation: it is not in the cluster network"),
    (
        "brain_without_standbys",
        ("brain/b1", "too slow"),
        "brain/b1 does not support update.allow_standbys, so upgrade it; it reported: too slow",
    ),
    ("elements_failed", (2, 5), "2 of 5 elements did not succeed"),
    (
        "element_guid_taken",
        ("a_1",),
        "element a_1 cannot be created, because another task has or had that guid",
    ),
    ("task_not_started", (3, "no disk"), "not started after 3 placements: no disk"),
    ("outcome_unknown", ("cluster restored",), "cluster restored, outcome unknown"),
    ("became_unhealthy", ("timeout",), "became unhealthy: timeout"),
    ("slot_task_exists", ("t",), "task t could not be made: it exists already"),
    (
        "slot_guid_reserved",
        ("t", 5 * NS_PER_S, 86_395 * NS_PER_S),
        "task t could not be made: task t was deleted 5 s ago: its guid can be used again in 23 h; "
        "give the new task another one",
    ),
    ("overlaps_subnet", ("a", "b", "c"), "a overlaps the container subnet b of cell c"),
    (
        "overlaps_reserved_subnet",
        ("a", "b", "c"),
        "a overlaps b, which is still reserved for the removed cell c",
    ),
    ("overlaps_host_network", ("a", "b", "c"), "a overlaps b on the host of cell c"),
    (
        "ranges_exhausted",
        (23,),
        "no /23 subnet is free: add a range to [network] container_ranges on every BBS member",
    ),
    ("operation_cancelled", ("user/ann",), "it was cancelled by user/ann"),
    ("duration", (-1,), "0 s"),
    ("duration", (60 * NS_PER_S - 1,), "59 s"),
    ("duration", (60 * NS_PER_S,), "1 min"),
    ("duration", (3599 * NS_PER_S,), "59 min"),
    ("duration", (3600 * NS_PER_S,), "1 h"),
    ("lrp_detail", (1, 0, ""), "1 instances"),
    ("lrp_detail", (2, 7, "it crashed"), "2 instances, version 7: it crashed"),
]


def test_the_constants_are_pinned() -> None:
    texts = {name: each for name, each in vars(stored_text).items() if isinstance(each, str)}
    assert {name: each for name, each in texts.items() if not name.startswith("__")} == CONSTANTS


@pytest.mark.parametrize(("name", "arguments", "expected"), CALLS)
def test_the_composed_texts_are_pinned(
    name: str, arguments: tuple[Any, ...], expected: str
) -> None:
    assert getattr(stored_text, name)(*arguments) == expected


def test_every_function_is_pinned() -> None:
    functions = {name for name, each in vars(stored_text).items() if callable(each)}
    assert functions == {name for name, _, _ in CALLS}


def test_generated_identifiers_are_pinned() -> None:
    slot_ns = 1_800_000_000 * NS_PER_S
    assert instance_guid(255) == "iff"
    assert slot_guid("s", slot_ns) == "s-20270115T080000Z"
    assert slot_guid("s", slot_ns, retry=2) == "s-20270115T080000Z-retry2"
    assert step_guids(TaskSchedule(steps=[Task(task_guid="a")]), "s") == {"a": "s-a"}
    assert secret_key("d", "n") == "d/n"
    assert AUTHORITY_KEY == "ca"
    assert HOST_ACCESS == "host-access"


def test_index_keys_are_pinned() -> None:
    lrp = DesiredLrp(process_guid="0", domain="shop")
    lrp.ports.add(name="http")
    lrp.routes.http.add(hostname="a.example.com", path="/api/")
    lrp.routes.tcp.add(external_port=5432)
    assert list(routes.claims(lrp.routes)) == ["a.example.com/api", "port 5432"]
    assert claims.of_lrp(lrp) == {
        "lrp shop 0",
        "service 0",
        "service 0.shop",
        "instance of shop",
        "variable shop DIEGOD_SERVICE_0",
        "variable shop DIEGOD_SERVICE_0_HTTP",
        "host a.example.com",
        "below *.example.com",
    }
    assert claims.of_task(Task(task_guid="a-1", name="A", domain="shop")) == {"task shop A"}
    assert claims.of_task(Task(task_guid="t", app="a", domain="shop")) == {"app tasks shop a"}
    assert "app lrps shop a" in claims.of_lrp(DesiredLrp(process_guid="a", app="a", domain="shop"))


def test_released_table_names_are_pinned() -> None:
    """New kinds are appended to the list."""
    released = [
        *("desired_lrp", "actual_lrp", "task", "task_schedule", "cell", "domain", "lock", "volume"),
        *("login", "secret", "imported_image", "token", "authority", "user", "removed_machine"),
        "router",
    ]
    assert [kind.name for kind in KINDS[: len(released)]] == released


@pytest.mark.parametrize(
    ("enum", "names"),
    [
        (Task.State, "INVALID PENDING RUNNING COMPLETED RESOLVING"),
        (ActualLrp.State, "INVALID UNCLAIMED CLAIMED RUNNING CRASHED"),
        (ActualLrp.Presence, "ORDINARY EVACUATING SUSPECT"),
        (Cell.State, "INVALID PRESENT MISSING"),
        (Rollout.State, "DONE ROLLING PAUSED CANARIES"),
    ],
)
def test_the_enum_names_in_stories_are_pinned(enum: Any, names: str) -> None:
    released = names.split()
    assert enum.keys()[: len(released)] == released


@pytest.mark.parametrize("report", ["crash_instance", "remove_instance"])
def test_an_unhealthy_instance_stores_the_pinned_reason(tmp_path: Path, report: str) -> None:
    web = Web(ReplicaBoard.open(tmp_path).with_brain().with_cell("c1"))
    assert not web.desire(b"v1")
    row = web.running("c1")
    assert not web.cell("start_instance", row, unhealthy_reason="timeout")
    assert not web.repair("retire_instance", web.again(row))
    assert not web.cell(report, row)
    assert web.again(row).crash_reason == "became unhealthy: timeout"
