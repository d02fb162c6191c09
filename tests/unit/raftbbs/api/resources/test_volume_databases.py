"""A member passes a database's report from its cell to the readers of its domain."""

from diegod.internal.v1.command_pb2 import UseVolume
from diegod.internal.v1.database_status_pb2 import ListDatabaseStatusesReply
from diegod.models.errors import DomainError, Reason
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, two_teams
from tests.unit.raftbbs.bbs import C1
from tests.unit.rpc.scripted_dialer import ScriptedDialer


async def test_a_report_reaches_only_its_domain_and_a_failing_cell_adds_none(tmp_path):
    async def has_report(caller) -> bool:
        reply = await teams.call(caller, "VolumeService/List", with_databases=True)
        return reply.volumes[0].database.HasField("report")

    name = "db_one_shop"
    answer = ListDatabaseStatusesReply(by_volume={name: {"report": {"data_bytes": 1}}})
    async with two_teams(tmp_path / "m1", ScriptedDialer(lambda *_: answer)) as teams:
        await teams.register()
        await teams.call(SHOP, "VolumeService/Create", name=name, domain="shop", size_mb=1)
        await teams.bbs.done(C1, use_volume=UseVolume(name=name, work_domain="shop", folder_id="f"))
        await teams.call(ADMIN, "UserService/Set", name=SHOP.id, role=User.READER, domains=["shop"])
        assert await has_report(SHOP)
        assert not await has_report(BLOG)
        answer = DomainError(Reason.UNIMPLEMENTED, "unknown method")
        assert not await has_report(SHOP)
