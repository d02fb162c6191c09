"""The replies of a cluster without cells, for the check of grants that precedes a write."""

from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.setting_pb2 import ListSettingsReply
from diegod.v1.volume_pb2 import ListVolumesReply
from tests.unit.client.fake_cluster import FakeCluster


def answer_grant_check(cluster: FakeCluster) -> None:
    cluster.streams["CellService/List"] = [ListCellsReply()]
    cluster.calls["SettingService/List"] = ListSettingsReply()
    cluster.calls["VolumeService/List"] = ListVolumesReply()
