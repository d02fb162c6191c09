"""A restore mounts the source's volume only if a task can still get it."""

import pytest

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.models.databases.records import StoredParts
from diegod.models.deploy_errors import DeployError
from diegod.raftbbs.controllers.databases.steps.restores import mounts_source
from diegod.raftbbs.controllers.databases.work import ManagedDatabase
from diegod.v1.database_pb2 import Database
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus


def test_a_volume_that_is_being_removed_is_not_mounted():
    status = VolumeStatus(volume={"folders": [{"cell_id": "c1"}]})
    parts = StoredParts(Secret(domain="default"), status.volume)
    source = ManagedDatabase(Database(name="shop", domain="default"), parts, status)
    assert mounts_source(source, "")

    status.volume.removing = True
    with pytest.raises(DeployError, match="has no data"):
        mounts_source(source, "")
    parts.secret.keys.append(REPOSITORY_KEY)
    assert not mounts_source(source, "")
