"""Rows in every state, and a valid example of each command, for the guard tests to vary.

`GOOD` maps each command to the scene in which it is valid, its sender, and its fields. The fields
that a command compares are filled in from the current rows.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from diegod.internal.v1 import command_pb2 as c
from diegod.models.lifecycle.dependencies import WAITING_VERSIONS
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.definition_pb2 import LrpDefinition, PortMapping, Routes, TcpRoute
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import (
    ActualLrp,
    Alert,
    Cell,
    DesiredLrp,
    ImagePull,
    NetInfo,
    NetworkNode,
    Resources,
    Task,
    TaskSchedule,
    Volume,
)
from diegod.v1.task_pb2 import ControlScheduleRequest
from tests.unit.raftbbs.core.replica_board import BEGIN, SECOND, ReplicaBoard, a_task, an_lrp

ANN, BRAIN, C1, BBS = "user/ann", "brain/b1", "cell/c1", "bbs/m1"


#: Commands of the brain whose `row_revision` is the LRP's.
OF_ROLLOUTS = (
    "finish_rollout",
    "await_promotion",
    "fail_rollout",
    "forget_lrp",
    "release_version",
    "autoscale_lrp",
)
NIGHTLY = "nightly"
#: An upcoming slot of that schedule.
SLOT_NS = BEGIN + 60 * SECOND
#: Commands of the brain whose `row_revision` is the schedule's, or the task's.
OF_SLOTS = ("fire_schedule", "skip_slots")
OF_SCHEDULES = (*OF_SLOTS, "retry_slot")
OF_CALLBACKS = ("claim_callback", "finish_callback", "reopen_task")


def a_told_task() -> Task:
    """Return a task with a completion callback that does not extend the task's retention."""
    task = a_task()
    task.callback.url = "http://ci.example.com/hook"
    task.callback.backoff_ms, task.callback.max_backoff_ms = 1000, 4000
    return task


def a_schedule(name: str = NIGHTLY, domain: str = "default") -> TaskSchedule:
    made = Task(domain=domain, max_placement_attempts=3)
    return TaskSchedule(name=name, domain=domain, cron="* * * * *", task=made, retries=2)


class Scene:
    """A `ReplicaBoard` with a brain, two cells and, as needed, task t1 and instance web/0."""

    def __init__(self, folder: Path) -> None:
        self.board = ReplicaBoard.open(folder).with_brain(WAITING_VERSIONS)
        self.board.with_cell("c1").with_cell("c2")
        self._done(ANN, desire_lrp=c.DesireLrp(desired_lrp=an_lrp(), definition=b"v1"))
        self._done(ANN, desire_task=c.DesireTask(task=a_told_task(), definition=b"d"))

    def close(self) -> None:
        self.board.environment.close()

    def good(self, kind: str, **changed: object) -> tuple[str, Any]:
        """Return the sender and a currently valid command, with the given fields overridden."""
        _, by, fields = GOOD[kind]
        body = getattr(c, c.Command.DESCRIPTOR.fields_by_name[kind].message_type.name)()
        compared = {
            "task_guid": "t1",
            "process_guid": "web",
            "instance_guid": self.instance().instance_guid if self._has_instance() else "",
            "row_revision": self._row_revision(kind),
            "desired_revision": self._desired_revision(),
            "attempt": self.board.task("t1").attempt,
            "move": self._move(),
        }
        for name, value in (compared | fields | changed).items():
            if name not in body.DESCRIPTOR.fields_by_name:
                continue
            if hasattr(value, "CopyFrom"):
                getattr(body, name).CopyFrom(value)
            elif isinstance(value, list):
                getattr(body, name).extend(value)
            elif isinstance(value, dict):
                getattr(body, name).update(value)
            else:
                setattr(body, name, value)
        return by, body

    def say(self, by: str, kind: str, body: Any, **more: Any) -> c.Outcome:
        return self.board.say(by, incarnation=self._incarnation(by), **{kind: body, **more})

    def carried_out(self, kind: str, **changed: object) -> c.Outcome:
        """Submit the valid command, and assert that it succeeds."""
        by, body = self.good(kind, **changed)
        outcome = self.say(by, kind, body)
        assert not outcome.reason, f"{kind}: {outcome.message}"
        return outcome

    def task(self) -> Task:
        return self.board.task("t1")

    def instance(self) -> ActualLrp:
        """Return the oldest instance."""
        return self.board.state().instances("web")[0]

    def lose_cell(self, cell_id: str = "c1") -> None:
        cell = self.board.state().cell(cell_id)
        assert cell is not None
        expire = c.ExpireCell(cell_id=cell_id, incarnation=cell.incarnation)
        self._done(BBS, expire_cell=expire)

    def _has_instance(self) -> bool:
        return bool(self.board.state().instances("web"))

    def schedule(self) -> TaskSchedule:
        row = self.board.state().task_schedule(NIGHTLY)
        assert row is not None
        return row

    def _row_revision(self, kind: str) -> int:
        if kind in OF_ROLLOUTS:
            return self._desired_revision()
        if kind in OF_SCHEDULES:
            return self.schedule().provenance.revision
        if kind in OF_CALLBACKS:
            return self.task().provenance.revision
        if "task" in kind:
            return self.task().provenance.revision
        return self.instance().provenance.revision if self._has_instance() else 0

    def _move(self) -> int:
        volume = self.board.state().volume("data")
        return volume.folders[0].move if volume is not None and volume.folders else 0

    def _desired_revision(self) -> int:
        desired = self.board.state().desired_lrp("web")
        return 0 if desired is None else desired.provenance.revision

    def _incarnation(self, by: str) -> int:
        cell = self.board.state().cell(by.partition("/")[2]) if by.startswith("cell/") else None
        return 0 if cell is None else cell.incarnation

    def _done(self, by: str, **command: Any) -> None:
        outcome = self.board.say(by, **command)
        assert not outcome.reason, outcome.message


# Setup steps that bring the rows into each state.


def _after(*kinds: str) -> Callable[[Scene], None]:
    def bring(scene: Scene) -> None:
        for kind in kinds:
            scene.carried_out(kind)

    return bring


def _disposed_volume(scene: Scene) -> None:
    volume = Volume(name="data", domain="d", size_mb=9, disposable=True)
    scene.carried_out("create_volume", volume=volume)
    _after("use_volume", "remove_volume")(scene)


_PERSON = "bob@example.com"
#: The fields of a sign-in by link.
BOBS_CERTIFICATE = c.UserCertificate(certificate_id="2f", user="bob")
BY_LINK = {"link_sha256": b"digest", "person": ""}


def _link(scene: Scene) -> None:
    scene.carried_out("save_user")
    scene.carried_out("create_credential", **BY_LINK)


def _suspect(scene: Scene) -> None:
    _running_instance(scene)
    scene.lose_cell()
    scene.carried_out("suspect_instance")


def _suspect_whose_cell_is_back(scene: Scene) -> None:
    _suspect(scene)
    scene.board.with_cell("c1")


def _running_instance_of_a_lost_cell(scene: Scene) -> None:
    _running_instance(scene)
    scene.lose_cell()


def _suspect_beside_a_lost_replacement(scene: Scene) -> None:
    _suspect(scene)
    scene.carried_out("create_instance")
    _bring_up(scene, scene.board.state().instances("web")[-1].instance_guid, "c2")
    scene.lose_cell("c2")


def _bring_up(scene: Scene, guid: str, cell_id: str) -> None:
    """Place, claim and start an instance other than the oldest."""
    row = scene.board.state().actual_lrp(guid)
    assert row is not None
    scene.carried_out(
        "place_instance",
        instance_guid=guid,
        row_revision=row.provenance.revision,
        cell_id=cell_id,
    )
    for kind in ("claim_instance", "start_instance"):
        _, body = scene.good(kind, instance_guid=guid)
        assert not scene.say(f"cell/{cell_id}", kind, body).reason


def _replaced_suspect(scene: Scene) -> None:
    _suspect_whose_cell_is_back(scene)
    scene.carried_out("create_instance")
    _bring_up(scene, scene.board.state().instances("web")[-1].instance_guid, "c2")


def _for_a_cell(scene: Scene) -> None:
    """Create a GLOBAL LRP, and its instance for cell c2."""
    everywhere = an_lrp()
    everywhere.mode = LrpDefinition.GLOBAL
    scene.carried_out("desire_lrp", desired_lrp=everywhere)
    scene.carried_out("create_instance", cell_id="c2")


def _failed_slot(scene: Scene) -> None:
    scene.carried_out("desire_schedule")
    scene.carried_out("fire_schedule")
    guid = scene.schedule().last_task_guid
    seen = scene.board.task(guid).provenance.revision
    scene.carried_out("fail_task", task_guid=guid, row_revision=seen)


pending = _after()
placed = _after("place_task")
running = _after("place_task", "start_task")
completed = _after("place_task", "start_task", "complete_task")
cancelled_before = _after("cancel_task")

_running_instance = _after("create_instance", "place_instance", "claim_instance", "start_instance")
_evacuating = _after(
    *("create_instance", "place_instance", "claim_instance", "start_instance"),
    "evacuate_instance",
)


def _superfluous(scene: Scene) -> None:
    _running_instance(scene)
    scene.carried_out("scale_lrp", instances=0)


def _waiting_version(scene: Scene) -> None:
    scene.carried_out("finish_rollout")
    lrp = an_lrp()
    lrp.depends_on.add(task="t1")
    scene.carried_out("desire_lrp", desired_lrp=lrp)


def _version_with_met_dependencies(scene: Scene) -> None:
    _waiting_version(scene)
    _after("place_task", "start_task", "complete_task")(scene)


def _autoscaled(scene: Scene) -> None:
    lrp = an_lrp()
    lrp.autoscale.min, lrp.autoscale.max = 1, 9
    scene.carried_out("desire_lrp", desired_lrp=lrp)


SCENES: dict[str, Callable[[Scene], None]] = {
    "superfluous": _superfluous,
    "autoscaled": _autoscaled,
    "pending": pending,
    "placed": placed,
    "running": running,
    "completed": completed,
    "cancelled before it was placed": cancelled_before,
    "no instance": _after(),
    "unclaimed": _after("create_instance"),
    "placed instance": _after("create_instance", "place_instance"),
    "claimed": _after("create_instance", "place_instance", "claim_instance"),
    "running instance": _running_instance,
    "running instance of a lost cell": _running_instance_of_a_lost_cell,
    "suspect": _suspect,
    "suspect whose cell is back": _suspect_whose_cell_is_back,
    "suspect beside a lost replacement": _suspect_beside_a_lost_replacement,
    "suspect whose replacement runs": _replaced_suspect,
    "evacuating": _evacuating,
    "for a cell": _for_a_cell,
    "removing": _after("create_instance", "remove_lrp"),
    "removed but for its row": _after("create_instance", "remove_lrp", "retire_instance"),
    "waiting version": _waiting_version,
    "version with met dependencies": _version_with_met_dependencies,
    "rolled out": _after("finish_rollout"),
    "canaries": _after("await_promotion"),
    "failed rollout": _after("fail_rollout"),
    "crashed": _after(
        "create_instance", "place_instance", "claim_instance", "start_instance", "crash_instance"
    ),
}

_ON_C1 = {"cell_id": "c1", "cell_incarnation": 1}
#: command -> (the scene in which it is valid, its sender, its fields)
GOOD: dict[str, tuple[str, str, dict[str, Any]]] = {
    "desire_task": ("pending", ANN, {"task": a_task("t2"), "definition": b"d"}),
    "cancel_task": ("pending", ANN, {}),
    "delete_task": ("completed", ANN, {}),
    "place_task": ("pending", BRAIN, _ON_C1),
    "refuse_task": ("pending", BRAIN, {"placement_error": "no room"}),
    "withdraw_task": ("placed", BRAIN, {}),
    "fail_task": ("placed", BRAIN, {"failure_reason": "why"}),
    "expire_task": ("completed", BRAIN, {}),
    "start_task": ("placed", C1, {}),
    "reject_task": ("running", C1, {"rejection_reason": "why"}),
    "complete_task": ("running", C1, {"exit_status_known": True}),
    "desire_lrp": ("no instance", ANN, {"desired_lrp": an_lrp(), "definition": b"v2"}),
    "scale_lrp": ("no instance", ANN, {"instances": 5}),
    "remove_lrp": ("no instance", ANN, {}),
    "control_lrp": ("no instance", ANN, {"verb": ControlLrpRequest.RESTART}),
    "retire_index": ("running instance", ANN, {"index": 0}),
    "finish_rollout": ("no instance", BRAIN, {}),
    "release_version": ("version with met dependencies", BRAIN, {}),
    "autoscale_lrp": ("autoscaled", BRAIN, {"instances": 5}),
    "await_promotion": ("no instance", BRAIN, {}),
    "fail_rollout": ("no instance", BRAIN, {"reason": "why"}),
    "forget_lrp": ("removed but for its row", BRAIN, {}),
    "create_instance": ("no instance", BRAIN, {}),
    "place_instance": ("unclaimed", BRAIN, _ON_C1),
    "refuse_instance": ("unclaimed", BRAIN, {"placement_error": "no room"}),
    "withdraw_instance": ("placed instance", BRAIN, {}),
    "unclaim_instance": ("crashed", BRAIN, {}),
    "suspect_instance": ("running instance of a lost cell", BRAIN, {}),
    "unsuspect_instance": ("suspect whose cell is back", BRAIN, {}),
    "evacuate_instance": ("running instance", BRAIN, {}),
    "reinstate_instance": ("evacuating", BRAIN, {}),
    "retire_instance": ("superfluous", BRAIN, {}),
    "claim_instance": ("placed instance", C1, {}),
    "report_address": ("claimed", C1, {"net_info": NetInfo(address="10.0.0.1")}),
    "start_instance": (
        "claimed",
        C1,
        {"net_info": NetInfo(address="10.0.0.1"), "routable": True},
    ),
    "crash_instance": ("running instance", C1, {"crash_reason": "why"}),
    "remove_instance": ("running instance", C1, {}),
    "reject_instance": ("placed instance", C1, {"rejection_reason": "why"}),
    "report_leaving": ("pending", C1, {"leaving": Resources(containers=1)}),
    "report_pulls": ("pending", C1, {"pulls": [ImagePull(image="docker://nginx")]}),
    "register_cell": ("pending", C1, {"cell": Cell(cell_id="c1", zone="z1")}),
    "join_network": ("pending", BBS, {"node": NetworkNode(cell_id="c1", host="10.0.0.1")}),
    "expire_cell": ("pending", BBS, {"cell_id": "c1", "incarnation": 1}),
    "control_cell": ("pending", ANN, {"cell_id": "c1", "verb": ControlCellRequest.CORDON}),
    "acquire_lock": ("pending", BRAIN, {"name": "another"}),
    "expire_lock": ("pending", BBS, {"name": "brain", "token": 1}),
    "release_lock": ("pending", BRAIN, {"name": "brain", "token": 1}),
    "tell_alerts": ("pending", BRAIN, {"alerts": [Alert(name="DiegodCellMissing", about="c1")]}),
    "upsert_domain": ("pending", ANN, {"domain": "d"}),
}


def _lost_volume(scene: Scene) -> None:
    _after("create_volume", "use_volume")(scene)
    scene.lose_cell("c1")


def _another_lrp_with_a_route(scene: Scene) -> None:
    for guid, routes in (("web", None), ("old", Routes(tcp=[TcpRoute(external_port=1, port=80)]))):
        row = an_lrp(guid)
        row.MergeFrom(DesiredLrp(ports=[PortMapping(container_port=80)], routes=routes))
        scene.carried_out("desire_lrp", desired_lrp=row)


SCENES |= {
    "another LRP with a route": _another_lrp_with_a_route,
    "resolving": _after("place_task", "start_task", "complete_task", "resolve_task"),
    "being told": _after("place_task", "start_task", "complete_task", "claim_callback"),
    "told": _after(
        "place_task", "start_task", "complete_task", "claim_callback", "finish_callback"
    ),
    "scheduled": _after("desire_schedule"),
    "fired": _after("desire_schedule", "fire_schedule"),
    "paused": _after("desire_schedule", "control_schedule"),
    "failed slot": _failed_slot,
    "a domain": _after("upsert_domain"),
    "a login": _after("save_login"),
    "a secret": _after("save_secret"),
    "a token": _after("save_token"),
    "a user": _after("save_user"),
    "a credential": _after("save_user", "create_credential"),
    "a link": _link,
    "a mapped user": lambda scene: scene.carried_out("save_user", emails=[_PERSON]),
    "a revoked credential": _after("save_user", "create_credential", "revoke_credential"),
    "a revoked certificate": _after("revoke_all"),
    "an image": _after("keep_image"),
    "a volume": _after("create_volume"),
    "a volume with data": _after("create_volume", "use_volume"),
    "a volume that is lost": _lost_volume,
    "a volume that goes": _disposed_volume,
    "a volume that moves": _after("create_volume", "use_volume", "move_volume"),
    "an image without a name": _after("keep_image", "unname_image"),
}
_NAMED = {"name": NIGHTLY}
_IMAGE = ImportedImage(digest="sha256:1", names=["app"], cell_ids=["c1"])
GOOD |= {
    "resolve_task": ("completed", ANN, {}),
    "move_routes": ("another LRP with a route", ANN, {"claims": ["port 1"], "force": True}),
    "claim_callback": ("completed", BRAIN, {}),
    "finish_callback": ("being told", BRAIN, {"delivered": True, "http_status": 204}),
    "reopen_task": ("resolving", BRAIN, {}),
    "desire_schedule": (
        "pending",
        ANN,
        {"schedule": a_schedule(), "definition": b"s", "task_definition": b""},
    ),
    "control_schedule": ("scheduled", ANN, _NAMED | {"verb": ControlScheduleRequest.PAUSE}),
    "fire_schedule": ("scheduled", BRAIN, _NAMED | {"slot_ns": SLOT_NS}),
    "skip_slots": ("scheduled", BRAIN, _NAMED | {"slot_ns": SLOT_NS, "count": 1}),
    "retry_slot": ("failed slot", BRAIN, _NAMED),
    "remove_domain": ("a domain", ANN, {"domain": "d"}),
    "save_login": ("pending", ANN, {"host": "docker.io", "user": "ann", "password": "hush"}),
    "remove_login": ("a login", ANN, {"host": "docker.io"}),
    "save_secret": ("pending", ANN, {"domain": "d", "name": "db", "values": {"password": b"hush"}}),
    "remove_secret": ("a secret", ANN, {"domain": "d", "name": "db"}),
    "save_token": ("pending", ANN, {"token_id": "t1", "roles": ["cell"], "uses": 1, "ttl_s": 9}),
    "remove_token": ("a token", ANN, {"token_id": "t1"}),
    "use_token": ("a token", "join/t1", {"token_id": "t1", "node_id": "m1"}),
    "save_authority": ("pending", ANN, {"authority": c.StoredAuthority(certificate=b"c")}),
    "remove_machine": ("pending", ANN, {"node_id": "m1"}),
    "register_router": ("pending", "router/r1", {"hosts_domain": "apps.test", "http_ports": [80]}),
    "save_user": ("pending", ANN, {"name": "bob", "role": 1, "domains": ["d"]}),
    "remove_user": ("a user", ANN, {"name": "bob"}),
    "create_credential": (
        "a user",
        ANN,
        {"credential_id": "1f", "user": "bob", "expires_at_ns": 2**62},
    ),
    "sign_in": ("a mapped user", "user/bob", {"credential_id": "1f", "person": _PERSON}),
    "revoke_all": ("a user", ANN, {"user": "bob"}),
    "record_certificate": ("a user", ANN, {"certificate": BOBS_CERTIFICATE}),
    "revoke_credential": ("a credential", ANN, {"credential_id": "1f"}),
    "keep_image": ("pending", ANN, {"image": _IMAGE}),
    "hold_image": ("an image", C1, {"digest": "sha256:1", "held": True}),
    "unname_image": ("an image", ANN, {"image_name": "app"}),
    "create_volume": ("pending", ANN, {"volume": Volume(name="data", domain="d", size_mb=9)}),
    "use_volume": ("a volume", C1, {"name": "data", "work_domain": "d", "folder_id": "f"}),
    "remove_volume": ("a volume with data", ANN, {"name": "data"}),
    "drop_volume_folder": ("a volume that goes", C1, {"name": "data", "folder_id": "f"}),
    "give_up_volume_folder": ("a volume that is lost", ANN, {"name": "data"}),
    "move_volume": ("a volume with data", ANN, {"name": "data", "cell_id": "c2"}),
    "take_volume_folder": (
        "a volume that moves",
        "cell/c2",
        {"name": "data", "folder_id": "g", "copied_from": "f"},
    ),
    "remove_image": ("an image without a name", ANN, {"digest": "sha256:1"}),
}
