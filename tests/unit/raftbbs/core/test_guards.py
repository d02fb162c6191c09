"""Every compare-and-set guard of every command.

A valid command is applied. If one of its sender's expectations is wrong, the command is rejected
for that reason and changes nothing.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.raftbbs import core
from diegod.raftbbs.core.apps.kinds import APP_KIND, RELEASE_KIND
from diegod.raftbbs.core.cluster import backups
from diegod.raftbbs.core.resources import deleted_data
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.record_pb2 import Task, Volume
from tests.unit.raftbbs.core.replica_board import a_task, an_lrp
from tests.unit.raftbbs.core.replication.replicated_volume import OF_REPLICATION
from tests.unit.raftbbs.core.resources.test_volume_refills import OF_REFILLS
from tests.unit.raftbbs.core.scenes import (
    ANN,
    BOBS_CERTIFICATE,
    BY_LINK,
    GOOD,
    OF_CALLBACKS,
    OF_ROLLOUTS,
    OF_SCHEDULES,
    OF_SLOTS,
    SCENES,
    Scene,
    a_schedule,
    a_told_task,
)

CONFLICT, ILLEGAL = "ResourceConflict", "InvalidStateTransition"

#: Commands without a scene here. See test_adoption.py, test_membership.py and test_formats.py.
ELSEWHERE = ("address_lrp", "adopt_instance", "change_members", "raise_format")
#: Tested in cluster/test_backups.py.
OF_BACKUPS = tuple(backups.KIND.commands)
#: Tested in test_isolation.py.
OF_ISOLATION = ("review_cell_isolation", "set_domain_access", "set_isolation_default")
#: Tested in resources/test_settings.py.
OF_SETTINGS = ("set_setting", "unset_setting")
#: Tested in resources/test_maintenance.py.
OF_MAINTENANCE = ("set_maintenance",)
#: Tested in api/relays/test_containers.py.
OF_AUDIT = ("port_forward",)
#: Tested in test_apps.py.
OF_APPS = (*APP_KIND.commands, *RELEASE_KIND.commands)


@dataclass(frozen=True)
class Case:
    """A command with one failed precondition: a different scene, cell or field value."""

    guard: str
    command: str
    reason: str
    scene: str = ""
    by: str = ""
    fields: Callable[[Scene], dict[str, object]] = lambda scene: {}
    before: Callable[[Scene], object] = lambda scene: None

    def __str__(self) -> str:
        return f"{self.command}/{self.guard}"


def _older(scene: Scene, command: str) -> dict[str, object]:
    _, body = scene.good(command)
    return {"row_revision": body.row_revision - 1}


def _revision(command: str) -> Case:
    return Case("row_revision", command, CONFLICT, fields=lambda scene: _older(scene, command))


def _state(command: str, scene: str, reason: str = ILLEGAL) -> Case:
    return Case("state", command, reason, scene)


def _cell(command: str, reason: str) -> Case:
    return Case("cell", command, reason, by="cell/c2")


def _attempt(command: str) -> Case:
    def earlier(scene: Scene) -> dict[str, object]:
        return {"attempt": scene.task().attempt - 1}

    return Case("attempt", command, "WrongAttempt", fields=earlier)


def _incarnation(command: str) -> Case:
    of_another_life: dict[str, object] = {"cell_incarnation": 2}
    return Case("cell_incarnation", command, "StaleIncarnation", fields=lambda s: of_another_life)


def _place_elsewhere(scene: Scene) -> None:
    scene.carried_out("place_task", cell_id="c2")


def _place_instance_elsewhere(scene: Scene) -> None:
    scene.carried_out("place_instance", cell_id="c2")


def _ask_to_stop(scene: Scene) -> None:
    """Mark the instance as stopping, by scaling down and immediately up again."""
    scene.carried_out("scale_lrp", instances=0)
    scene.carried_out("retire_instance")
    scene.carried_out("scale_lrp", instances=1)


def _cordon(scene: Scene) -> None:
    scene.carried_out("control_cell")


def _verb(verb: int) -> Callable[[Scene], dict[str, object]]:
    return lambda scene: {"verb": verb}


def _newest(scene: Scene) -> dict[str, object]:
    row = scene.board.state().instances("web")[-1]
    return {"instance_guid": row.instance_guid, "row_revision": row.provenance.revision}


def _cannot(verb: str) -> str:
    return f"ActualLRPCannotBe{verb}"


CASES = [
    # Repairs name the revision of the row that they were decided on.
    *map(_revision, ("place_task", "refuse_task", "withdraw_task", "fail_task", "expire_task")),
    *map(_revision, ("place_instance", "refuse_instance", "withdraw_instance", "unclaim_instance")),
    *map(_revision, ("suspect_instance", "unsuspect_instance", "retire_instance")),
    *map(_revision, ("evacuate_instance", "reinstate_instance", *OF_ROLLOUTS)),
    Case("desired_revision", "create_instance", CONFLICT, fields=lambda s: {"desired_revision": 1}),
    Case("expected_revision", "desire_lrp", CONFLICT, fields=lambda s: {"expected_revision": 1}),
    Case("expected_revision", "scale_lrp", CONFLICT, fields=lambda s: {"expected_revision": 1}),
    Case("expected_revision", "control_lrp", CONFLICT, fields=lambda s: {"expected_revision": 1}),
    # Only transitions from the state table are allowed.
    _state("place_task", "cancelled before it was placed"),
    _state("refuse_task", "cancelled before it was placed"),
    _state("withdraw_task", "running"),
    _state("fail_task", "completed"),
    _state("expire_task", "running"),
    _state("start_task", "completed"),
    _state("reject_task", "completed"),
    _state("complete_task", "placed"),
    _state("delete_task", "running"),
    _state("place_instance", "crashed"),
    _state("refuse_instance", "running instance"),
    _state("withdraw_instance", "claimed"),
    _state("unclaim_instance", "running instance", _cannot("Unclaimed")),
    _state("suspect_instance", "crashed"),
    _state("unsuspect_instance", "crashed"),
    _state("evacuate_instance", "claimed"),
    _state("reinstate_instance", "claimed"),
    _state("finish_rollout", "rolled out"),
    _state("await_promotion", "canaries"),
    Case("waiting", "release_version", ILLEGAL, "rolled out"),
    Case("dependencies", "release_version", CONFLICT, "waiting version"),
    _state("fail_rollout", "failed rollout"),
    Case("way_back", "fail_rollout", ILLEGAL, "rolled out"),
    _state("forget_lrp", "no instance"),
    _state("claim_instance", "running instance", _cannot("Claimed")),
    _state("start_instance", "placed instance", _cannot("Started")),
    _state("report_address", "running instance"),
    _state("crash_instance", "placed instance", _cannot("Crashed")),
    _state("remove_instance", "placed instance", _cannot("Removed")),
    _state("reject_instance", "running instance"),
    # At least one user who can manage users must remain.
    Case("admin", "save_user", CONFLICT, "a user", fields=lambda s: {"name": "ann", "role": 0}),
    Case("admin", "remove_user", CONFLICT, fields=lambda s: {"name": "ann"}),
    *(
        Case(
            "valid_caller",
            kind,
            "Unauthenticated",
            "a revoked certificate",
            fields=lambda scene: {"caller": BOBS_CERTIFICATE},
        )
        for kind in ("revoke_all", "record_certificate")
    ),
    Case("not_revoked", "create_credential", CONFLICT, "a revoked credential"),
    Case("new_token", "sign_in", "Unauthenticated", before=lambda s: s.carried_out("sign_in")),
    Case("mapped", "sign_in", "PermissionDenied", "a user"),
    Case(
        "unused_link",
        "sign_in",
        "Unauthenticated",
        "a link",
        fields=lambda s: BY_LINK,
        before=lambda s: s.carried_out("sign_in", **BY_LINK),
    ),
    # A cell must specify the attempt, and can report only on its own workloads.
    *map(_attempt, ("start_task", "reject_task", "complete_task")),
    _cell("start_task", "WrongAttempt"),
    _cell("reject_task", "RunningOnDifferentCell"),
    _cell("complete_task", "RunningOnDifferentCell"),
    _cell("report_address", "RunningOnDifferentCell"),
    _cell("claim_instance", _cannot("Claimed")),
    *(
        _cell(f"{verb}_instance", "RunningOnDifferentCell")
        for verb in ("start", "crash", "remove", "reject")
    ),
    Case("cell", "register_cell", "PermissionDenied", by="cell/c2"),
    # A placement names the registration of its cell, and nothing is placed twice.
    _incarnation("place_task"),
    _incarnation("place_instance"),
    Case("cell_present", "place_task", "CellMissing", before=Scene.lose_cell),
    Case("cell_present", "place_instance", "CellMissing", before=Scene.lose_cell),
    Case("placed", "place_task", CONFLICT, before=_place_elsewhere),
    Case("placed", "place_instance", CONFLICT, before=_place_instance_elsewhere),
    # Each index has one ordinary instance. Only instances on lost cells can be suspect.
    Case("ordinary", "create_instance", "ResourceExists", "unclaimed"),
    Case(
        "ordinary",
        "unsuspect_instance",
        CONFLICT,
        before=lambda scene: scene.carried_out("create_instance"),
    ),
    Case("cell_missing", "suspect_instance", CONFLICT, "running instance"),
    Case("cell_present", "unsuspect_instance", "CellMissing", "suspect"),
    Case(
        "one_suspect",
        "suspect_instance",
        CONFLICT,
        "suspect beside a lost replacement",
        fields=_newest,
    ),
    # Instances serve until their replacements do. Evacuation requires a present cell.
    Case("cell_present", "evacuate_instance", "CellMissing", before=Scene.lose_cell),
    Case("cell_present", "reinstate_instance", "CellMissing", before=Scene.lose_cell),
    Case("cell_present", "retire_index", "CellMissing", before=Scene.lose_cell),
    Case("stopping", "evacuate_instance", CONFLICT, before=_ask_to_stop),
    Case("presence", "reinstate_instance", ILLEGAL, "running instance"),
    Case("presence", "unsuspect_instance", ILLEGAL, "evacuating"),
    Case(
        "ordinary",
        "reinstate_instance",
        CONFLICT,
        before=lambda scene: scene.carried_out("create_instance"),
    ),
    Case("evacuating", "retire_instance", CONFLICT, "evacuating"),
    Case("suspect", "retire_instance", CONFLICT, "suspect"),
    Case("replaced", "start_instance", _cannot("Started"), "suspect whose replacement runs"),
    # Operator commands for cells, and user commands for LRPs.
    Case("cordoned", "place_task", CONFLICT, before=_cordon),
    Case("cordoned", "place_instance", CONFLICT, before=_cordon),
    Case("for_cell", "place_instance", CONFLICT, "for a cell"),
    Case("mode", "create_instance", "InvalidRequest", fields=lambda s: {"cell_id": "c1"}),
    Case("cell_missing", "control_cell", ILLEGAL, fields=_verb(ControlCellRequest.REMOVE)),
    Case("cell_lost", "control_cell", ILLEGAL, fields=_verb(ControlCellRequest.ACCEPT_LOSS)),
    Case("instances", "forget_lrp", CONFLICT, "removing"),
    *(
        Case("removing", kind, ILLEGAL, "removing")
        for kind in ("scale_lrp", "control_lrp", "retire_index")
    ),
    Case("removing", "create_instance", ILLEGAL, "removed but for its row"),
    *(
        Case("removing", kind, ILLEGAL, "removed but for its row")
        for kind in ("finish_rollout", "await_promotion", "fail_rollout")
    ),
    # Leases and locks.
    Case("incarnation", "expire_cell", "StaleIncarnation", fields=lambda s: {"incarnation": 2}),
    Case("token", "expire_lock", "LockCollision", fields=lambda s: {"token": 2}),
    Case("token", "release_lock", "LockCollision", fields=lambda s: {"token": 2}),
    Case("owner", "release_lock", "LockCollision", by="brain/b2"),
    Case("owner", "acquire_lock", "LockCollision", fields=lambda s: {"name": "brain"}),
    # A user's definition is never overwritten by accident.
    Case(
        "definition",
        "desire_task",
        "ResourceExists",
        fields=lambda s: {"task": a_task("t1"), "definition": b"other"},
    ),
    Case(
        "domain",
        "desire_lrp",
        "InvalidRequest",
        fields=lambda s: {"desired_lrp": _of_another_domain()},
    ),
]


def _told_until_heard(scene: Scene) -> None:
    """Complete a task whose callback has its own time limit, so the task cannot expire yet."""
    task = a_told_task()
    task.task_guid, task.callback.give_up_after_ms = "t2", 60_000
    scene.carried_out("desire_task", task=task)
    scene.carried_out("cancel_task", task_guid="t2")


def _second_task(scene: Scene) -> dict[str, object]:
    return {"task_guid": "t2", "row_revision": scene.board.task("t2").provenance.revision}


def _deleted(scene: Scene) -> None:
    scene.carried_out("desire_task")
    scene.carried_out("cancel_task", task_guid="t2")
    scene.carried_out("delete_task", task_guid="t2")


def _of_one_cell(scene: Scene) -> None:
    task = a_task("t2")
    task.needs.cell_id = "c2"
    scene.carried_out("desire_task", task=task)


def _with_a_volume(scene: Scene) -> None:
    scene.carried_out("create_volume")


def _larger(scene: Scene) -> dict[str, object]:
    return {"volume": Volume(name="data", domain="d", size_mb=10)}


def _lost(scene: Scene) -> None:
    scene.lose_cell("c1")


CASES += [
    # Tasks with callbacks, and tasks that a schedule creates.
    *map(_revision, (*OF_CALLBACKS, *OF_SCHEDULES)),
    Case(
        "expected_revision", "desire_schedule", CONFLICT, fields=lambda s: {"expected_revision": 1}
    ),
    _state("resolve_task", "being told"),
    _state("claim_callback", "resolving"),
    _state("finish_callback", "completed"),
    _state("reopen_task", "completed"),
    Case("untold", "claim_callback", ILLEGAL, "told"),
    Case("untold", "expire_task", ILLEGAL, before=_told_until_heard, fields=_second_task),
    Case("kept_guid", "desire_task", "ResourceExists", before=_deleted),
    Case("only_cell", "place_task", CONFLICT, before=_of_one_cell, fields=_second_task),
    *(Case("slot", kind, ILLEGAL, "fired") for kind in OF_SLOTS),
    *(Case("not_paused", kind, ILLEGAL, "paused") for kind in OF_SLOTS),
    Case(
        "schedule_domain",
        "desire_schedule",
        "InvalidRequest",
        "scheduled",
        fields=lambda s: {"schedule": a_schedule(domain="other"), "definition": b"other"},
    ),
    Case("nameless", "remove_image", CONFLICT, "an image"),
    Case("taken", "create_volume", "ResourceExists", fields=_larger, before=_with_a_volume),
    Case("elsewhere", "use_volume", CONFLICT, "a volume with data", by="cell/c2"),
    Case("reached", "move_volume", "CellMissing", before=lambda s: s.lose_cell("c2")),
    Case(
        "copied",
        "take_volume_folder",
        CONFLICT,
        "a volume that moves",
        fields=lambda s: {"copied_from": "another"},
    ),
    Case(
        "asked",
        "take_volume_folder",
        CONFLICT,
        "a volume that moves",
        fields=lambda s: {"move": 1},
    ),
    Case("intact", "give_up_volume_folder", CONFLICT, "a volume with data"),
    Case("accepted", "remove_volume", CONFLICT, before=_lost),
    Case("removed", "drop_volume_folder", "ResourceNotFound", "a volume with data"),
    Case(
        "there",
        "control_schedule",
        "ResourceNotFound",
        fields=lambda s: {"name": "nowhere"},
    ),
]


def _of_another_domain() -> Any:
    other = an_lrp()
    other.domain = "other"
    return other


@pytest.fixture
def scene(tmp_path: Path) -> Iterator[Scene]:
    scene = Scene(tmp_path)
    yield scene
    scene.close()


def test_each_command_has_a_valid_example() -> None:
    others = (
        *ELSEWHERE,
        *OF_BACKUPS,
        *OF_ISOLATION,
        *OF_SETTINGS,
        *OF_MAINTENANCE,
        *OF_AUDIT,
        *OF_APPS,
        "save_git_connection",  # api/git/test_service.py
        *("undelete_volume", *deleted_data.KIND.commands),  # resources/test_deleted_data.py
        "update_database",  # databases/test_records.py
        *("start_database_operation", "save_database_operation"),  # controllers/databases
        "report_withdrawal",  # databases/test_failovers.py
        *("extend_array", "reconcile_array"),  # tasks/test_arrays.py
    )
    assert sorted([*GOOD, *others, *OF_REFILLS, *OF_REPLICATION]) == sorted(core.RULES)


def test_every_compared_field_has_a_test_case() -> None:
    """The check uses the commands' fields, so that a new field cannot be overlooked."""
    state_comparison = {
        *("row_revision", "desired_revision", "expected_revision"),
        *("attempt", "cell_incarnation", "incarnation", "token"),
    }
    of_commands = {
        f"{kind}/{field.name}"
        for kind in GOOD
        for field in c.Command.DESCRIPTOR.fields_by_name[kind].message_type.fields
        if field.name in state_comparison
    }
    assert of_commands <= {str(case) for case in CASES}


@pytest.mark.parametrize("kind", sorted(GOOD))
def test_a_valid_command_is_applied(scene: Scene, kind: str) -> None:
    SCENES[GOOD[kind][0]](scene)
    before = scene.board.state().counters().revision
    scene.carried_out(kind)
    assert scene.board.state().counters().revision == before + 1


@pytest.mark.parametrize("case", CASES, ids=str)
def test_a_command_with_a_failed_precondition_is_rejected(scene: Scene, case: Case) -> None:
    SCENES[case.scene or GOOD[case.command][0]](scene)
    case.before(scene)
    by, body = scene.good(case.command, **case.fields(scene))
    before = scene.board.state().counters().revision
    outcome = scene.say(case.by or by, case.command, body)
    assert outcome.reason == case.reason
    assert scene.board.state().counters().revision == before


OF_BRAINS = [kind for kind in sorted(GOOD) if GOOD[kind][1] == "brain/b1" and "lock" not in kind]
OF_CELLS = [kind for kind in sorted(GOOD) if GOOD[kind][1] == "cell/c1" and kind != "register_cell"]


@pytest.mark.parametrize("kind", OF_BRAINS)
@pytest.mark.parametrize("lacking", ["token", "owner"])
def test_a_brain_command_requires_the_current_lock(scene: Scene, kind: str, lacking: str) -> None:
    SCENES[GOOD[kind][0]](scene)
    by, body = scene.good(kind)
    if lacking == "token":
        scene.board.lock_token += 1
    outcome = scene.say("brain/b2" if lacking == "owner" else by, kind, body)
    assert outcome.reason == "LockCollision"


@pytest.mark.parametrize("kind", OF_BRAINS)
def test_a_command_is_rejected_if_its_lock_was_lost_in_the_same_entry(
    scene: Scene, kind: str
) -> None:
    """The token was valid when the command was accepted, but is not when it is applied."""
    SCENES[GOOD[kind][0]](scene)
    by, body = scene.good(kind)
    expire = c.Command(by="bbs/m1", expire_lock=c.ExpireLock(name="brain", token=1))
    late = c.Command(by=by, lock_name="brain", lock_token=1, **{kind: body})  # type: ignore[arg-type]
    outcomes = scene.board.entry(expire, late).outcomes
    assert [outcome.reason for outcome in outcomes] == ["", "LockCollision"]


@pytest.mark.parametrize("kind", OF_CELLS)
def test_a_cell_command_requires_the_current_registration(scene: Scene, kind: str) -> None:
    SCENES[GOOD[kind][0]](scene)
    by, body = scene.good(kind)
    scene.board.with_cell("c1")
    old = scene.board.say(by, incarnation=1, **{kind: body})
    assert old.reason == "StaleIncarnation"


@pytest.mark.parametrize("kind", OF_CELLS)
def test_commands_from_a_missing_cell_are_rejected(scene: Scene, kind: str) -> None:
    SCENES[GOOD[kind][0]](scene)
    by, body = scene.good(kind)
    scene.lose_cell()
    assert scene.say(by, kind, body).reason == "CellMissing"


def test_cancelling_a_completed_task_changes_nothing(scene: Scene) -> None:
    SCENES["completed"](scene)
    outcome = scene.say(ANN, "cancel_task", c.CancelTask(task_guid="t1"))
    assert outcome.unchanged
    assert not scene.task().failed


def test_a_second_result_changes_nothing(scene: Scene) -> None:
    SCENES["completed"](scene)
    by, body = scene.good("complete_task", failed=True, failure_reason="no", exit_status=7)
    assert scene.say(by, "complete_task", body).unchanged
    assert (scene.task().state, scene.task().exit_status) == (Task.COMPLETED, 0)


RETRIED = [
    *("control_lrp", "retire_index", "control_cell", "evacuate_instance", "finish_rollout"),
    *("resolve_task", "desire_schedule", "control_schedule", "upsert_domain", "fire_schedule"),
    "retry_slot",
    *("scale_lrp", "desire_lrp", "place_task", "withdraw_task", "reject_task", "claim_instance"),
]


@pytest.mark.parametrize("kind", RETRIED)
def test_a_repeated_request_gets_the_same_reply(scene: Scene, kind: str) -> None:
    """The precondition no longer holds, but only because this same request changed the row."""
    SCENES[GOOD[kind][0]](scene)
    changed = {"expected_revision": scene._desired_revision()} if "lrp" in kind else {}
    by, body = scene.good(kind, **changed)
    first = scene.say(by, kind, body, request_id="r1")
    again = scene.say(by, kind, body, request_id="r1")
    assert (first.reason, again.reason) == ("", "")
    assert again.unchanged
    assert again.revision == first.revision == scene.board.state().counters().revision


@pytest.mark.parametrize("kind", ["scale_lrp", "desire_lrp"])
def test_another_callers_request_id_is_not_treated_as_a_retry(scene: Scene, kind: str) -> None:
    expected = scene._desired_revision()
    by, body = scene.good(kind, expected_revision=expected)
    assert not scene.say(by, kind, body, request_id="r1").reason
    assert scene.say("user/bob", kind, body, request_id="r1").reason == CONFLICT
