"""SecretService on a real member: access to secrets, and validation of workloads that use them."""

from pathlib import Path
from typing import Any

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.internal.v1.ring_pb2 import (
    ReadSecretsReply,
    ReadSecretsRequest,
    RenewRequest,
    SecretFile,
)
from diegod.models.errors import Reason
from diegod.models.validation.secret_rules import CERTIFICATES
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.internal.ring import RingService
from diegod.raftbbs.api.resources.secrets import SecretService
from diegod.rpc.methods import METHODS
from diegod.v1 import secret_pb2 as api
from diegod.v1.definition_pb2 import Action, DownloadAction, TaskDefinition
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.task_pb2 import DesireScheduleRequest, DesireTaskRequest, DispatchTaskRequest
from tests.unit.raftbbs.bbs import (
    ANN,
    BRAIN,
    C1,
    C2,
    Bbs,
    a_task,
    an_lrp,
    collected,
    refused,
    running,
    stream_of,
)


async def _set(bbs: Bbs, name: str = "db", domain: str = "", **values: bytes) -> api.SetSecretReply:
    request = api.SetSecretRequest(domain=domain, name=name, values=values)
    return await SecretService(bbs.handle).set(request, ANN)


def _asking(*references: dict[str, Any], guid: str = "t1") -> TaskDefinition:
    task = a_task(guid)
    for each in references:
        task.secrets.add(**each)
    return task


async def _read(bbs: Bbs, guid: str = "t1", cell: Any = C1) -> ReadSecretsReply:
    request = ReadSecretsRequest(task_guid=guid)
    return await RingService(bbs.handle, 10.0, OldNodes(bbs.member, float)).read_secrets(
        request, cell
    )


async def _place(bbs: Bbs, guid: str = "t1") -> None:
    with bbs.handle.state() as state:
        task, cell = state.task(guid), state.cell("c1")
    assert task is not None
    assert cell is not None
    place = c.PlaceTask(
        task_guid=guid,
        row_revision=task.provenance.revision,
        cell_id="c1",
        cell_incarnation=cell.incarnation,
    )
    await bbs.done(BRAIN, place_task=place)


async def test_users_see_keys_and_the_workloads_cell_sees_values(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        await bbs.with_cell(C2)
        made = (await _set(bbs, password=b"hush\r\n", crt=b"\0\xff")).secret
        assert (made.domain, made.version, list(made.keys)) == ("default", 1, ["crt", "password"])
        listed = await SecretService(bbs.handle).list(api.ListSecretsRequest(), ANN)
        assert list(listed.secrets) == [made]
        task = _asking(
            {"name": "db", "key": "password", "environment_variable": "PW"},
            {"name": "db", "path": "/run/db/"},
            {"name": "db", "key": "crt", "path": "/crt", "mode": "0444", "owner": "app"},
        )
        await bbs.tasks.desire(DesireTaskRequest(definition=task), ANN)
        assert (await refused(_read(bbs))).reason is Reason.PERMISSION_DENIED
        await _place(bbs)
        assert (await refused(_read(bbs, cell=C2))).reason is Reason.PERMISSION_DENIED
        assert await _read(bbs) == ReadSecretsReply(
            environment_variables={"PW": "hush"},
            files=[
                SecretFile(path="/run/db/crt", content=b"\0\xff", mode=0o400),
                SecretFile(path="/run/db/password", content=b"hush\r\n", mode=0o400),
                SecretFile(path="/crt", content=b"\0\xff", mode=0o444, owner="app"),
            ],
        )


def test_only_cells_can_read_secret_values() -> None:
    assert METHODS["diegod.internal.v1.RingService/ReadSecrets"].roles == {"cell"}


async def test_a_workload_whose_secrets_cannot_be_provided_is_rejected(tmp_path: Path) -> None:
    """The error also lists all other problems of the definition."""
    async with running(tmp_path / "m1") as bbs:
        await _set(bbs, password=b"hush", crt=b"\0\xff", wide="hush".encode("utf-16"))
        await _set(bbs, "theirs", "shop", password=b"hush")
        wrong = _asking(
            {"name": "dbb", "key": "password", "environment_variable": "A"},
            {"name": "theirs", "key": "password", "environment_variable": "B"},
            {"name": "db", "key": "pasword", "environment_variable": "C"},
            {"name": "db", "key": "crt", "environment_variable": "D"},
            {"name": "db", "key": "wide", "environment_variable": "E"},
            {"name": "db", "path": "run"},
        )
        wrong.memory_mb = 1
        error = await refused(bbs.tasks.desire(DesireTaskRequest(definition=wrong), ANN))
        assert {problem.path: problem.message.partition(";")[0] for problem in error.problems} == {
            "memory_mb": "1 is not within 4–16777216",
            "secrets[0].name": 'secret "dbb" not found in domain default',
            "secrets[1].name": 'secret "theirs" not found in domain default',
            "secrets[2].key": '"db" has no key "pasword"',
            "secrets[3]": "can be used only as a file, not as an environment variable: "
            "not UTF-8 (byte 0xFF): save it as UTF-8",
            "secrets[5].path": '"run" is not an absolute path',
        }
        lrp = an_lrp("web")
        lrp.secrets.add(name="no", key="a", environment_variable="A")
        error = await refused(bbs.lrps.desire(DesireLrpRequest(definition=lrp), ANN))
        assert [problem.path for problem in error.problems] == ["secrets[0].name"]


async def test_no_workload_gets_the_private_keys_of_routers(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.in_latest_format()
        await _set(bbs, "shop.example.com", CERTIFICATES, pem=b"hush")
        task = _asking({"name": "shop.example.com", "path": "/run/tls"})
        task.domain = CERTIFICATES
        error = await refused(bbs.tasks.desire(DesireTaskRequest(definition=task), ANN))
        assert "can be used only by routers" in error.message


async def test_a_secret_in_use_cannot_be_removed(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _set(bbs, password=b"hush")
        reference = {"name": "db", "key": "password", "environment_variable": "PW"}
        await bbs.tasks.desire(DesireTaskRequest(definition=_asking(reference)), ANN)
        lrp = an_lrp("web")
        lrp.secrets.add(**reference)
        await bbs.lrps.desire(DesireLrpRequest(definition=lrp), ANN)
        nightly = DesireScheduleRequest()
        nightly.definition.name = "nightly"
        nightly.definition.task.CopyFrom(_asking(reference, guid=""))
        await bbs.schedules.desire(nightly, ANN)
        remove = api.RemoveSecretRequest(name="db")
        error = await refused(SecretService(bbs.handle).remove(remove, ANN))
        assert error.message == 'secret "db" is still used by LRP web, task t1, schedule nightly'
        await _set(bbs, "other", password=b"hush")
        await SecretService(bbs.handle).remove(api.RemoveSecretRequest(name="other"), ANN)


async def test_lrps_restart_when_a_secret_changes_and_can_roll_back(tmp_path: Path) -> None:
    """Each version of an LRP uses the value that the secret had when the version was created."""
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        await _set(bbs, password=b"one")
        reference = {"name": "db", "key": "password", "environment_variable": "PW"}
        for guid, on_change in (("web", "RESTART"), ("still", "NOTHING")):
            lrp = an_lrp(guid)
            lrp.secrets.add(**reference, on_change=on_change)
            await bbs.lrps.desire(DesireLrpRequest(definition=lrp), ANN)
        old = [await _instance(bbs, guid) for guid in ("web", "still")]
        reply = await _set(bbs, password=b"two")
        assert (reply.unchanged, list(reply.restarted)) == (False, ["web"])
        again = await _set(bbs, password=b"two")
        assert (again.unchanged, list(again.restarted)) == (True, [])
        assert [await _password(bbs, guid) for guid in old] == ["one", "two"]
        assert await _password(bbs, await _instance(bbs, "web")) == "two"


async def test_cells_are_notified_of_a_change_and_can_reread_signalled_secrets(
    tmp_path: Path,
) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        assert await _told(bbs) == 0
        await _set(bbs, password=b"one")
        lrp = an_lrp("web")
        reference = {"name": "db", "key": "password"}
        lrp.secrets.add(**reference, path="/a", on_change="SIGNAL")
        lrp.secrets.add(**reference, path="/b")
        await bbs.lrps.desire(DesireLrpRequest(definition=lrp), ANN)
        guid = await _instance(bbs, "web")
        before = await _told(bbs)
        await _set(bbs, password=b"two")
        assert await _told(bbs) > before > 0
        await bbs.done(C1, claim_instance=c.ClaimInstance(instance_guid=guid))
        await bbs.done(C1, start_instance=c.StartInstance(instance_guid=guid))
        ring = RingService(bbs.handle, 10.0, OldNodes(bbs.member, float))
        request = ReadSecretsRequest(instance_guid=guid)
        assert (await refused(ring.read_secrets(request, C1))).reason is Reason.PERMISSION_DENIED
        request.signalled = True
        (file,) = (await ring.read_secrets(request, C1)).files
        assert (file.path, file.content) == ("/a", b"two")


async def _told(bbs: Bbs) -> int:
    """Return when a secret was last set, as reported to a cell."""
    requests = stream_of([RenewRequest(cell_id="c1", sequence=1)])
    (reply,) = await collected(
        RingService(bbs.handle, 10.0, OldNodes(bbs.member, float)).renew(requests, C1)
    )
    return int(reply.secrets_revision)


async def _instance(bbs: Bbs, process_guid: str) -> str:
    """Create an instance of the current version, and place it on c1."""
    with bbs.handle.state() as state:
        desired, cell = state.desired_lrp(process_guid), state.cell("c1")
        index = len(state.instances(process_guid))
    assert desired is not None
    assert cell is not None
    create = c.CreateInstance(
        process_guid=process_guid, index=index, desired_revision=desired.provenance.revision
    )
    row = (await bbs.done(BRAIN, create_instance=create)).actual_lrp
    place = c.PlaceInstance(
        instance_guid=row.instance_guid,
        row_revision=row.provenance.revision,
        cell_id="c1",
        cell_incarnation=cell.incarnation,
    )
    await bbs.done(BRAIN, place_instance=place)
    return row.instance_guid


async def _password(bbs: Bbs, instance_guid: str) -> str:
    request = ReadSecretsRequest(instance_guid=instance_guid)
    reply = await RingService(bbs.handle, 10.0, OldNodes(bbs.member, float)).read_secrets(
        request, C1
    )
    return reply.environment_variables["PW"]


async def test_a_dispatch_is_rejected_if_its_secret_was_removed(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _set(bbs, password=b"hush")
        nightly = DesireScheduleRequest()
        nightly.definition.name = "nightly"
        reference = {"name": "db", "key": "password", "environment_variable": "PW"}
        nightly.definition.task.CopyFrom(_asking(reference, guid=""))
        await bbs.schedules.desire(nightly, ANN)
        await bbs.done(ANN, remove_secret=c.RemoveSecret(domain="default", name="db"))
        dispatch = DispatchTaskRequest(request_id="r", name="nightly")
        error = await refused(bbs.schedules.dispatch(dispatch, ANN))
        assert [problem.path for problem in error.problems] == ["task.secrets[0].name"]


@pytest.mark.parametrize(
    ("given", "paths"),
    [
        ({"name": "a/b", "values": {"..": b"hush"}}, ["name", "values..."]),
        ({"domain": "a b", "name": "db"}, ["domain", "values"]),
        (
            {"name": "", "values": {"a b": b"hush", "c": b"x" * 70_000}},
            ["name", "values.a b", "values"],
        ),
    ],
)
async def test_validation_reports_all_problems_without_secret_values(
    given: dict[str, Any], paths: list[str], tmp_path: Path
) -> None:
    async with running(tmp_path / "m1") as bbs:
        request = api.SetSecretRequest(**given)
        error = await refused(SecretService(bbs.handle).set(request, ANN))
        assert [problem.path for problem in error.problems] == paths
        assert "hush" not in str(error)


async def test_download_and_upload_headers_can_use_secret_values(tmp_path: Path) -> None:
    def fetching(**header: str) -> TaskDefinition:
        task = a_task("t1")
        download = {"from": "http://files/x", "to": "/x"}
        task.action.CopyFrom(Action(download=DownloadAction(**download)))
        task.action.download.secret_headers.add(header="X-Key", **header)
        return task

    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        await _set(bbs, key=b"hush\n", lines=b"a\nb", binary=b"\xff")
        for wrong, path in (
            ({"name": "d", "key": "key"}, "name"),
            ({"name": "db", "key": "k"}, "key"),
            ({"name": "db", "key": "lines"}, "key"),
            ({"name": "db", "key": "binary"}, "key"),
        ):
            asked = DesireTaskRequest(definition=fetching(**wrong))
            [problem] = (await refused(bbs.tasks.desire(asked, ANN))).problems
            assert problem.path == f"action.download.secret_headers[0].{path}"
        good = DesireTaskRequest(definition=fetching(name="db", key="key"))
        await bbs.tasks.desire(good, ANN)
        error = await refused(
            SecretService(bbs.handle).remove(api.RemoveSecretRequest(name="db"), ANN)
        )
        assert error.message == 'secret "db" is still used by task t1'
        await _place(bbs)
        request = ReadSecretsRequest(task_guid="t1", for_headers=True)
        for state in ("placed", "running"):
            read = RingService(bbs.handle, 10.0, OldNodes(bbs.member, float)).read_secrets
            assert dict((await read(request, C1)).header_values) == {"db/key": "hush"}
            assert await refused(read(request, C2))
            if state == "placed":
                with bbs.handle.state() as now:
                    attempt = now.task("t1").attempt
                await bbs.done(C1, start_task={"task_guid": "t1", "attempt": attempt})
        assert await refused(_read(bbs))  # a running task already has its secrets


@pytest.mark.parametrize(
    ("value", "variable"),
    [(b"pw\n\n", "pw"), (b"pw\r\n\r\n", "pw"), (b"\na\n\nb \n", "\na\n\nb "), (b"```pw", "```pw")],
)
async def test_a_variable_loses_its_trailing_line_breaks_and_nothing_else(
    tmp_path: Path, value: bytes, variable: str
) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.with_brain()
        await bbs.with_cell(C1)
        await _set(bbs, password=value)
        task = _asking({"name": "db", "key": "password", "environment_variable": "PW"})
        await bbs.tasks.desire(DesireTaskRequest(definition=task), ANN)
        await _place(bbs)
        assert (await _read(bbs)).environment_variables == {"PW": variable}
