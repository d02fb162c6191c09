"""What `upgrade check` and `upgrade run` advise for databases."""

import pytest

from diegod.cli.upgrade.databases import report_outdated_databases
from diegod.cli.upgrade.findings import of_databases
from diegod.client import Client
from diegod.client.connect import Connection
from diegod.deploy.checks.unsaved_data import find_unsaved_data
from diegod.engines.valkey import VALKEY
from diegod.specs.databases.tool_bundle import TOOLS_VERSION
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.record_pb2 import DesiredLrp
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.raftbbs.controllers.databases.leader import leading
from tests.unit.raftbbs.controllers.databases.user import LeaderUser
from tests.unit.specs.databases.test_tool_bundle import unbundled


@pytest.mark.parametrize(
    ("tools", "commands"),
    [(TOOLS_VERSION - 1, ["  diegod db update shop -d default"]), (TOOLS_VERSION, [])],
)
async def test_a_database_with_older_tools_is_listed_with_its_command(tmp_path, tools, commands):
    async with leading(tmp_path / "m1") as leader:
        await leader.add_stopped_shop(tools)
        user = LeaderUser(leader)
        await report_outdated_databases(user, user.connected)
    assert (user.lines[1:], bool(user.lines)) == (commands, bool(commands))


@pytest.mark.parametrize(("cluster_format", "needs_old_client"), [(7, True), (8, False)])
async def test_a_cluster_of_0_6_is_advised_to_use_its_own_client(cluster_format, needs_old_client):
    status = GetStatusReply(bbs={"cluster_format": cluster_format})
    client = Client.over(Connection(FakeCluster({"ClusterService/GetStatus": status}), None))
    server = DesiredLrp(process_guid="db", domain="shop", definition=unbundled(VALKEY))
    server.needs.volumes.add(volume="db_db_shop")

    [alarm] = await find_unsaved_data(client, [server])

    assert ("client of 0.6" in alarm.fix) == needs_old_client
    assert len([*of_databases([server], cluster_format)]) == needs_old_client
    assert [*of_databases([DesiredLrp(process_guid="web")], cluster_format)] == []
