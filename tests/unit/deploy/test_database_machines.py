"""The user's changes of a single server can leave its members without three machines."""

import pytest
from diegod.deploy.databases.member_machines import (
    placement_obstacle,
    reject_single_machine_volumes,
)

from diegod.deploy.databases.records import StoredDatabase
from diegod.engines.postgres import POSTGRES
from diegod.models.deploy_errors import DeployError
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import Placement
from diegod.v1.record_pb2 import Cell, DesiredLrp, Volume
from diegod.v1.secret_pb2 import Secret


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
    lrp = DesiredLrp(definition={"volume_mounts": mounts})
    database = StoredDatabase(Database(name="shop", domain="team"), POSTGRES, Secret(), lrp=lrp)
    volumes = [Volume(name="db_shop_team", cell_id="m1"), Volume(name="words", **volume)]
    if is_rejected:
        with pytest.raises(DeployError, match="lrp update shop --mount-rm '/my words' -d team"):
            reject_single_machine_volumes(database, volumes)
    else:
        reject_single_machine_volumes(database, volumes)
