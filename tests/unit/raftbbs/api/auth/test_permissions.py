"""A user's recorded permissions apply to every call, and to open streams."""

import asyncio
from collections.abc import AsyncIterator
from copy import deepcopy
from pathlib import Path

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.auth import permissions
from diegod.raftbbs.api.auth.permissions import Permissions, require_admin
from diegod.raftbbs.api.auth.redaction import HIDDEN, without_secrets
from diegod.raftbbs.api.auth.request_domains import domains_of
from diegod.raftbbs.api.auth.users import UserService
from diegod.raftbbs.api.workloads.stories import StoryService
from diegod.raftbbs.api.workloads.watch import EventService
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods import METHODS
from diegod.security.identity import Principal, Role
from diegod.v1 import lrp_pb2, task_pb2, user_pb2, volume_pb2
from diegod.v1.definition_pb2 import Action, LrpDefinition, RunAction, TaskDefinition
from diegod.v1.event_pb2 import StoryRequest, WatchReply, WatchRequest
from diegod.v1.record_pb2 import ActualLrp, Change, Task, Volume
from diegod.v1.stream_pb2 import ReadLogsReply, ReadLogsRequest
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.bbs import ANN, CLUSTER, Bbs, refused, running

BOB = Principal(CLUSTER, Role.USER, "bob")
ACTION = Action(run=RunAction(path="/bin/job", env={"PASSWORD": "hush"}))


class Guarded:
    """A member whose API is behind the permission checks."""

    def __init__(self, bbs: Bbs) -> None:
        self.permissions = Permissions(bbs.handle)
        self.state = bbs.handle.state
        self.handlers: Handlers = self.permissions.guarded(
            {
                **bbs.tasks.handlers(),
                **bbs.lrps.handlers(),
                **UserService(bbs.handle).handlers(),
                **EventService(bbs.handle).handlers(),
                **StoryService(bbs.handle).handlers(),
            }
        )

    async def ask(self, name: str, request: object, caller: Principal = BOB):
        return await self.handlers[f"diegod.v1.{name}"](request, caller)

    async def let(self, name: str, role: "User.Role.ValueType", *domains: str) -> None:
        request = user_pb2.SetUserRequest(name=name, role=role, domains=domains)
        await self.ask("UserService/Set", request, ANN)

    async def desire(self, guid: str, domain: str, caller: Principal = BOB) -> None:
        task = TaskDefinition(
            task_guid=guid, domain=domain, rootfs="preloaded:busybox", action=ACTION
        )
        request = task_pb2.DesireTaskRequest(definition=task)
        await self.ask("TaskService/Desire", request, caller)


@pytest.fixture
async def member(tmp_path: Path) -> AsyncIterator[Guarded]:
    async with running(tmp_path / "m1") as bbs:
        await bbs.in_latest_format()
        yield Guarded(bbs)


async def test_everything_is_allowed_until_the_first_user_is_registered(member: Guarded) -> None:
    await member.desire("job", "shop")
    reply = await member.ask("TaskService/Get", task_pb2.GetTaskRequest(task_guid="job"))
    assert reply.task.definition.action.run.env["PASSWORD"] == "hush"


async def test_an_unregistered_user_is_denied(member: Guarded) -> None:
    request = user_pb2.SetUserRequest(name="carol", role=User.READER)
    assert (await member.ask("UserService/Set", request, ANN)).caller_became_admin
    error = await refused(member.desire("job", "shop"))
    assert error.reason is Reason.PERMISSION_DENIED
    assert error.message.startswith("bob is not a user of this cluster: an admin can add them")
    await member.desire("job", "shop", ANN)


async def test_a_reader_has_read_only_access_with_values_hidden(member: Guarded) -> None:
    await member.let("bob", User.READER)
    await member.desire("job", "shop", ANN)
    reply = await member.ask("TaskService/Get", task_pb2.GetTaskRequest(task_guid="job"))
    assert dict(reply.task.definition.action.run.env) == {"PASSWORD": "(hidden)"}
    error = await refused(member.desire("other", "shop"))
    assert error.message == "bob (reader) is not allowed to do this: it requires the operator role"
    error = await refused(member.let("bob", User.ADMIN, "shop"))
    assert error.reason is Reason.INVALID_REQUEST


async def test_domain_limits_apply_to_existing_and_new_workloads(member: Guarded) -> None:
    await member.let("bob", User.OPERATOR, "shop")
    await member.desire("job", "shop")
    await member.desire("bill", "pay", ANN)
    error = await refused(member.desire("job-2", "pay"))
    assert error.message == "bob (operator in shop) is not allowed to do this in domain pay"
    await refused(member.ask("TaskService/Get", task_pb2.GetTaskRequest(task_guid="bill")))
    await refused(member.ask("TaskService/Cancel", task_pb2.CancelTaskRequest(task_guid="bill")))
    lrp = LrpDefinition(process_guid="web", domain="pay", rootfs="preloaded:busybox", action=ACTION)
    await member.ask("LrpService/Desire", lrp_pb2.DesireLrpRequest(definition=lrp), ANN)
    lrp.domain = "shop"  # an attempt to take over another domain's LRP
    await refused(member.ask("LrpService/Desire", lrp_pb2.DesireLrpRequest(definition=lrp)))
    request = task_pb2.DesireTasksRequest()
    request.requests.add().definition.domain = "pay"
    with pytest.raises(DomainError, match="in domain pay"):
        await anext(member.handlers["diegod.v1.TaskService/DesireBulk"](_each(request), BOB))


async def test_the_story_of_another_domains_task_stays_hidden_after_deletion(
    member: Guarded,
) -> None:
    await member.let("bob", User.OPERATOR, "shop")
    await member.desire("bill", "pay", ANN)
    story = StoryRequest(task_guid="bill")
    assert (await refused(member.ask("EventService/Story", story))).reason is (
        Reason.PERMISSION_DENIED
    )
    await member.ask("TaskService/Cancel", task_pb2.CancelTaskRequest(task_guid="bill"), ANN)
    await member.ask("TaskService/Delete", task_pb2.DeleteTaskRequest(task_guid="bill"), ANN)
    assert (await member.ask("EventService/Story", story, ANN)).transitions
    error = await refused(member.ask("EventService/Story", story))
    assert error.reason is Reason.RESOURCE_NOT_FOUND


async def test_a_member_catches_up_before_it_checks_a_workloads_domain(
    member: Guarded, monkeypatch: pytest.MonkeyPatch
) -> None:
    await member.let("bob", User.OPERATOR, "shop")
    bbs = member.permissions._handle.member
    barrier = bbs.barrier

    async def late() -> None:
        """Simulate catching up with a write that another member has acknowledged."""
        monkeypatch.setattr(bbs, "barrier", barrier)
        await member.desire("bill", "pay", ANN)

    monkeypatch.setattr(bbs, "barrier", late)
    error = await refused(member.ask("TaskService/Get", task_pb2.GetTaskRequest(task_guid="bill")))
    assert error.reason is Reason.PERMISSION_DENIED


async def test_orphaned_instances_still_belong_to_their_domain(member: Guarded) -> None:
    await member.let("bob", User.OPERATOR, "shop")
    orphan = ActualLrp(process_guid="web", domain="pay", instance_guid="i1")
    with member.state() as state:
        state.instances = lambda guid: [orphan] if guid == "web" else []
        asked = lrp_pb2.RetireInstanceRequest(process_guid="web")
        found = domains_of(state, METHODS["diegod.v1.LrpService/Retire"], asked)
        assert list(found) == ["pay"]


async def test_task_results_are_visible_only_to_users_of_their_domain(member: Guarded) -> None:
    rows = [Task(task_guid=each, domain=each, result="said") for each in ("shop", "pay")]
    bob = User(name="bob", role=User.OPERATOR, domains=["shop"])
    listed = member.permissions._shown(task_pb2.ListTasksReply(tasks=rows), bob)
    assert [task.result for task in listed.tasks] == ["said", ""]
    seen = member.permissions._shown(WatchReply(changes=[Change(task=row) for row in rows]), bob)
    assert [change.task.result for change in seen.changes] == ["said", ""]


async def test_volume_driver_options_are_visible_only_to_users_of_their_domain(
    member: Guarded,
) -> None:
    volumes = [
        Volume(name=each, domain=each, driver_options={"password": "hush"})
        for each in ("shop", "pay")
    ]
    listed = volume_pb2.ListVolumesReply(volumes=[{"volume": each} for each in volumes])
    changes = WatchReply(changes=[Change(volume=each) for each in volumes])
    for role, domains, seen in (
        (User.OPERATOR, ["shop"], ["hush", None]),
        (User.OPERATOR, [], ["hush", "hush"]),
        (User.READER, [], [HIDDEN, HIDDEN]),
    ):
        who = User(name="bob", role=role, domains=domains)
        shown = member.permissions._shown(deepcopy(listed), who).volumes
        assert [each.volume.driver_options.get("password") for each in shown] == seen
        told = member.permissions._shown(deepcopy(changes), who).changes
        assert [each.volume.driver_options.get("password") for each in told] == seen


async def _each(*requests):
    for request in requests:
        yield request


async def test_removing_a_user_closes_their_streams(
    member: Guarded, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(permissions, "LOOK_AGAIN_S", 0.01)
    await member.let("bob", User.READER)
    looking = asyncio.create_task(member.permissions.keep_checking_access())

    async def watch() -> None:
        async for _ in member.handlers["diegod.v1.EventService/Watch"](WatchRequest(), BOB):
            pass

    watching = asyncio.create_task(watch())
    await asyncio.sleep(0.1)
    assert not watching.done()
    await member.ask("UserService/Remove", user_pb2.RemoveUserRequest(name="bob"), ANN)
    with pytest.raises(DomainError, match="bob is not a user"):
        await asyncio.wait_for(watching, 5)
    looking.cancel()


async def test_revoking_access_to_a_domain_closes_its_streams(
    member: Guarded, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(permissions, "LOOK_AGAIN_S", 0.01)
    await member.let("bob", User.OPERATOR)
    await member.desire("bill", "pay")

    async def silent(request: object, caller: Principal) -> AsyncIterator[object]:
        await asyncio.sleep(60)
        yield ReadLogsReply()

    read = "diegod.v1.LogService/Read"
    handlers = member.permissions.guarded({read: silent})
    looking = asyncio.create_task(member.permissions.keep_checking_access())
    reading = asyncio.create_task(
        anext(handlers[read](ReadLogsRequest(task_guid="bill", follow=True), BOB))
    )
    await asyncio.sleep(0.1)
    assert not reading.done()
    await member.let("bob", User.OPERATOR, "shop")
    with pytest.raises(DomainError, match="is not allowed to do this in domain pay"):
        await asyncio.wait_for(reading, 5)
    looking.cancel()


async def test_only_an_admin_can_request_certificates_for_other_users(member: Guarded) -> None:
    await member.let("bob", User.OPERATOR)
    with member.state() as state:
        require_admin(state, ANN, "do this")
        with pytest.raises(
            DomainError, match="bob is not allowed to do this: it requires the admin role"
        ):
            require_admin(state, BOB, "do this")


#: Methods that affect the whole cluster. All others require only the reader or operator role.
ADMINS = {
    "VolumeService/Purge",
    "GitService/SetPreviews",
    "BackupService/SetUp",
    "BackupService/TurnOff",
    "BackupService/Run",
    "BackupService/Verify",
    "BackupService/List",
    "BackupService/Remove",
    "BackupService/ExportRecovery",
    "BackupService/ConfirmRecovery",
    *("CellService/Control", "DomainService/Remove", "RegistryService/Login"),
    *("RegistryService/Logout", "UserService/Set", "UserService/Remove"),
    *("ClusterService/AddMember", "ClusterService/RemoveMember", "ClusterService/Rekey"),
    *("ClusterService/TransferLeadership", "ClusterService/SaveSnapshot"),
    "AuditService/List",
    *("ClusterService/Compact", "MachineService/CreateToken", "MachineService/ListTokens"),
    *("MachineService/RevokeToken", "MachineService/KeepAuthority", "MachineService/Remove"),
    *(
        "SettingService/Set",
        "SettingService/Unset",
        "SettingService/GetRollout",
        "BrainService/TestAlerts",
    ),
}


def test_every_user_method_has_a_minimum_role() -> None:
    of_users = [row for row in METHODS.values() if "user" in row.roles]
    admins = [row.name for row in of_users if permissions.needs_of(row)[0] == User.ADMIN]
    assert {name.rpartition(".")[2] for name in admins} == ADMINS


def test_secrets_are_hidden_wherever_they_are() -> None:
    lrp = LrpDefinition(process_guid="web", action=ACTION)
    lrp.sidecars.add(name="a").action.download.headers["Authorization"] = "hush"
    lrp.update.canaries = 2
    shown = without_secrets(lrp_pb2.DesireLrpReply(desired_lrp={"definition": lrp}))
    assert "hush" not in str(shown)
    assert shown.desired_lrp.definition.update.canaries == 2
