"""A client that reaches one member, at any address. The servers and certificates are real."""

import asyncio
import socket
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass, field

import pytest

from diegod.client import Client, member_paths
from diegod.models.errors import DomainError, Reason
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.forwarding import LeaderForwarding
from diegod.rpc.methods import method
from diegod.rpc.server import Server
from diegod.security.authority import create_authority, issue
from diegod.security.credentials import (
    IdentitySource,
    channel_credentials,
    load_identity,
    server_credentials,
)
from diegod.security.diagnosis import Kind
from diegod.security.errors import SecurityError
from diegod.security.hosts import MEMBER_NAME
from diegod.security.identity import Role
from diegod.security.request import new_request
from diegod.v1.backup_pb2 import BackupProgress, RunBackupRequest
from diegod.v1.cluster_pb2 import GetVersionReply, GetVersionRequest, TransferLeadershipReply
from diegod.v1.machine_pb2 import ListEndpointsReply
from diegod.v1.task_pb2 import DesireTaskReply, DesireTaskRequest
from diegod.world import SystemClock

VERSION = "diegod.v1.ClusterService/GetVersion"
BACKUP, MANY = "diegod.v1.BackupService/Run", "diegod.v1.TaskService/DesireMany"


@dataclass
class Member:
    name: str
    recorded: str  # for the client, this address accepts connections and never answers
    members: list
    real: str = ""
    leader: str = ""
    is_removed: bool = False
    writes: list = field(default_factory=list)

    def write(self, caller):
        if self.leader:
            raise DomainError(Reason.NOT_LEADER, "another leads", leader_address=self.leader)
        self.writes.append(str(caller))

    async def version(self, request, caller):
        return GetVersionReply(version=self.name)

    async def endpoints(self, request, caller):
        own = "" if self.is_removed else self.recorded
        return ListEndpointsReply(endpoints=[m.recorded for m in self.members], own_endpoint=own)

    async def transfer(self, request, caller):
        self.write(caller)
        if request.member_id == "denied":
            raise DomainError(Reason.PERMISSION_DENIED, "only admins may")
        return TransferLeadershipReply(leader_id=self.name)

    async def backup(self, request, caller):
        self.write(caller)
        yield BackupProgress(text=self.name)

    async def many(self, requests, caller):
        self.write(caller)
        async for _ in requests:
            yield DesireTaskReply()


@pytest.fixture
async def members(tmp_path, monkeypatch):
    """Members led by m1, and a cell c1 that pretends to be a member."""
    monkeypatch.setattr(member_paths, "HEAD_START_S", 0.01)
    now, clock, found, inside = time.time(), SystemClock(), [], {}
    authority = create_authority("prod", tmp_path / "ca", now)
    issue(authority, Role.USER, "ann", [], tmp_path / "ann", now)
    async with AsyncExitStack() as stack:
        for name, role in (("m1", Role.BBS), ("m2", Role.BBS), ("c1", Role.CELL)):
            silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            member = Member(name, f"localhost:{silent.getsockname()[1]}", found)
            issue(authority, role, name, ["localhost"], tmp_path / name, now)
            source = IdentitySource(load_identity(tmp_path / name, role, now), clock, print)
            dialer = GrpcDialer(lambda s=source: channel_credentials(s.current), local=inside)
            stack.push_async_callback(dialer.close)
            forwarding = LeaderForwarding(
                dialer,
                lambda m=member: m.leader,
                lambda m=member: {each.recorded: each is m for each in found},
            )
            member.server = Server(server_credentials(source), "prod", clock, forwarding)
            handlers = {
                VERSION: member.version,
                BACKUP: member.backup,
                MANY: member.many,
                "diegod.v1.ClusterService/TransferLeadership": member.transfer,
                "diegod.v1.MachineService/ListEndpoints": member.endpoints,
            }
            member.server.add(map(method, handlers), handlers)
            port = await member.server.start("127.0.0.1", 0)
            member.real = inside[member.recorded] = f"127.0.0.1:{port}"
            stack.push_async_callback(member.server.stop, 0.0)
            found.append(member)
        found[1].leader = found[0].recorded
        yield found


@pytest.fixture
async def client(members, tmp_path):
    """A client that connects to the follower at an address that is in no certificate."""
    async with Client([members[1].real], tmp_path / "ann") as opened:
        yield opened


async def requests():
    for _ in range(3):
        yield DesireTaskRequest()


async def test_calls_and_streams_reach_an_unreachable_leader_once(members, client):
    cluster = client.connection.cluster
    assert [each.text async for each in cluster.stream(BACKUP, RunBackupRequest())] == ["m1"]
    assert await client.members.transfer() == "m1"
    assert len([each async for each in cluster.duplex(MANY, requests())]) == 3
    assert members[0].writes == ["user/ann"] * 3
    assert [each.kind for each in await client.connection.diagnose(10)] == [Kind.WORKS]


async def test_the_first_stream_loses_no_request_while_the_server_name_is_discovered(
    members, client
):
    members[1].leader = ""
    assert len([each async for each in client.connection.cluster.duplex(MANY, requests())]) == 3


async def test_a_denied_user_gets_the_reason(client):
    with pytest.raises(DomainError) as error:
        await client.members.transfer("denied")
    assert error.value.reason is Reason.PERMISSION_DENIED


async def test_a_reachable_leader_is_called_directly(members, client, monkeypatch):
    monkeypatch.setattr(member_paths, "HEAD_START_S", 10)
    members[1].leader = members[0].real  # the follower could not verify it there
    assert await client.members.transfer() == "m1"


async def test_each_member_answers_for_itself(members, client):
    for member in members[:2]:
        chosen = client.connection.member(member.recorded)
        assert (await chosen.call(VERSION, GetVersionRequest())).version == member.name


async def test_a_removed_member_is_not_used_as_a_relay(members, client):
    members[1].is_removed = True
    with pytest.raises(DomainError):
        await client.connection.member(members[0].recorded).call(VERSION, GetVersionRequest(), 0.2)


async def test_a_cell_is_not_accepted_as_a_member(members, tmp_path):
    async with Client([members[2].real], tmp_path / "ann", timeout_s=0.5) as client:
        with pytest.raises(DomainError):
            await client.members.transfer()
        assert [each.kind for each in await client.connection.diagnose(10)] == [Kind.OTHER_HOST]
    assert not members[2].writes


@pytest.mark.parametrize("name", [MEMBER_NAME, MEMBER_NAME.upper()])
def test_a_cell_cannot_request_the_name_of_members(name):
    with pytest.raises(SecurityError, match="BBS members"):
        new_request(Role.CELL, "c1", [name])


async def test_a_distant_client_does_not_wait_for_the_leader(client, monkeypatch):
    monkeypatch.setattr(member_paths, "HEAD_START_S", 60)
    monkeypatch.setattr(member_paths, "_PROBE_S", 60)
    monkeypatch.setattr(member_paths, "_PROBE_ROUND_TRIPS", 10**9)
    assert await asyncio.wait_for(client.members.transfer(), 10) == "m1"


async def test_the_connection_for_transfers_opens_before_its_first_call(members, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(10)
        async with Client([f"127.0.0.1:{server.getsockname()[1]}"], tmp_path / "ann") as client:
            await client.connection.prepare_transfer()
            (await asyncio.to_thread(server.accept))[0].close()
