"""The user's changes of a single server can leave its members without three machines."""

import pytest

from diegod.models.databases.records import StoredParts
from diegod.models.deploy_errors import DeployError
from diegod.raftbbs.controllers.databases.requests.member_machines import (
    placement_obstacle,
    reject_single_machine_volumes,
)
from diegod.raftbbs.controllers.databases.work import ManagedDatabase
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import Placement
from diegod.v1.record_pb2 import Cell, DesiredLrp, Volume
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ({"cell_id": "m1", "constraints": ["zone = a"], "max_per_zone": 2}, ""),
        ({"constraints": ["zone = a", "cell = m1"]}, 'does not meet its constraint "cell = m1"'),
        ({"max_per_zone": 1}, "would exceed its max_per_zone of 1"),
    ],
)
def test_placement_rules_exclude_a_cell(rules, expected):
    chosen = [Cell(cell_id="m1", zone="a"), Cell(cell_id="m2", zone="b")]
    assert placement_obstacle(Placement(**rules), Cell(cell_id="m3", zone="a"), chosen) == expected


@pytest.mark.parametrize(
    ("volume", "per_instance", "is_rejected"),
    [
        ({}, False, True),
        ({}, True, False),
        ({"cell_id": "m1"}, True, True),
        ({"shared": True}, False, False),
    ],
)
def test_another_volume_must_reach_each_member(volume, per_instance, is_rejected):
    mounts = [
        {"volume": "db_shop_team", "path": "/data"},
        {"volume": "words", "path": "/my words", "per_instance": per_instance},
    ]
    needs = {"volumes": [{"volume": "db_shop_team"}]}
    lrp = DesiredLrp(domain="team", definition={"volume_mounts": mounts}, needs=needs)
    parts = StoredParts(Secret(name="db_shop"), lrp=lrp)
    database = ManagedDatabase(Database(name="shop", domain="team"), parts, VolumeStatus())
    volumes = {"db_shop_team": Volume(cell_id="m1"), "words": Volume(name="words", **volume)}.get
    if is_rejected:
        with pytest.raises(DeployError, match="lrp update shop --mount-rm '/my words' -d team"):
            reject_single_machine_volumes(database, volumes)
    else:
        reject_single_machine_volumes(database, volumes)
