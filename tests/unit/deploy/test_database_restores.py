"""A restore mounts the source's volume only if a task can still get it."""

import pytest
from diegod.deploy.databases.restores import _mounts_source

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.databases.records import StoredDatabase
from diegod.engines.postgres import POSTGRES
from diegod.models.deploy_errors import DeployError
from diegod.v1.database_pb2 import Database
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus


def test_a_volume_that_is_being_removed_is_not_mounted():
    status = VolumeStatus(volume={"folders": [{"cell_id": "c1"}]})
    source = StoredDatabase(Database(name="shop"), POSTGRES, Secret(domain="default"), status)
    assert _mounts_source(source, "")

    status.volume.removing = True
    with pytest.raises(DeployError, match="has no data"):
        _mounts_source(source, "")
    source.secret.keys.append(REPOSITORY_KEY)
    assert not _mounts_source(source, "")
