"""Mesh public keys: each machine can publish only its own."""

from pathlib import Path

from diegod.internal.v1.command_pb2 import Command, SaveSecret
from diegod.internal.v1.ring_pb2 import KeepMeshNodeRequest, MeshNode, ReadMeshRequest
from diegod.models.errors import Reason
from diegod.models.validation.secret_rules import CERTIFICATES, MESH
from diegod.raftbbs.api.internal.mesh import MeshService
from diegod.raftbbs.api.member_handle import MemberHandle
from tests.unit.raftbbs.bbs import C1, C2, refused, running

KEY = "k" * 43 + "="


async def test_a_machine_can_publish_only_its_own_public_key(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = MeshService(MemberHandle(bbs.member))
        node = MeshNode(public_key=KEY, host="10.0.0.1", port=51820)
        await service.keep(KeepMeshNodeRequest(node=node), C1)
        await service.keep(KeepMeshNodeRequest(node=node), C1)
        assert list((await service.read(ReadMeshRequest(), C2)).nodes) == [node]
        wrong = service.keep(KeepMeshNodeRequest(node=MeshNode(public_key="x")), C1)
        assert (await refused(wrong)).reason is Reason.INVALID_REQUEST
        for domain, name in ((MESH, C2.id), (CERTIFICATES, "web"), ("default", C1.id)):
            save = SaveSecret(domain=domain, name=name, values={"a": b"b"})
            [outcome] = await bbs.member.submit([Command(by=str(C1), save_secret=save)])
            assert outcome.reason == Reason.PERMISSION_DENIED, domain


async def test_the_cells_are_listed_only_on_request_until_a_machine_has_a_key(tmp_path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = MeshService(MemberHandle(bbs.member))
        await bbs.in_latest_format()
        await bbs.with_cell(C1, "[2a00::1]:1801")
        assert not (await service.read(ReadMeshRequest(), C2)).cell_hosts
        listed = await service.read(ReadMeshRequest(lists_cells=True), C2)
        assert dict(listed.cell_hosts) == {"2a00::1": True}
        node = MeshNode(public_key=KEY, host="2a00::1", port=51820)
        await service.keep(KeepMeshNodeRequest(node=node), C1)
        assert (await service.read(ReadMeshRequest(), C2)).cell_hosts == listed.cell_hosts
