"""A cell finds the data that an app's instance has written outside its volumes."""

import os
import time

import pytest

from diegod.cellruntime.volumes.container_data import written_data
from diegod.contracts.exec import FileAccess
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.client.sources.trees import write_files


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("app/db.sqlite3", "/app/db.sqlite3"),
        ("app/var/data.db-wal", "/app/var/data.db"),
        ("data/a.sqlite", "/data/a.sqlite"),
        ("app/media/2/a.png", "/app/media"),
        ("app/storage/ab/cd", "/app/storage"),
        ("app/storage/app/public/a", "/app/storage/app"),
        ("state/rows", "/state"),
        ("app/storage/framework/views/a.php", ""),
        ("app/storage/logs/a.log", ""),
        ("app/node_modules/a/cache.db", ""),
        ("app/server.pid", ""),
        ("app/uploads/a.png", ""),  # it is in a volume
        ("tmp/a.db", ""),
    ],
)
def test_only_new_data_outside_the_volumes_is_found(tmp_path, written, expected):
    write_files(tmp_path, {"app/shipped.db": "", "state/shipped": "", written: ""})
    for each in tmp_path.rglob("shipped*"):
        os.utime(each, (1, 1))
    files = FileAccess(os.open(tmp_path, os.O_RDONLY), "/app", None)
    lrp = LrpDefinition(volume_mounts=[{"volume": "uploads", "path": "/app/uploads"}])
    assert written_data(files, lrp, ["/tmp", "/state", "/app"], time.time() - 60) == expected
