"""The parts of a data directory, compared with `du`."""

import os
import subprocess

from diegod.cellruntime.disk.layout import CellLayout
from diegod.cellruntime.disk.measuring import DiskMeasurement
from diegod.v1.disk_pb2 import DiskPart
from diegod.v1.record_pb2 import Volume

UNIT = 1 << 18


def test_each_block_belongs_to_one_part(tmp_path):
    data = tmp_path / "cell"
    for name in (
        *("../store/data.mdb", "history/metrics.db", "downloads/a.file", "downloads/b.file"),
        *("builds/caches/boot-1/idle/a/f", "builds/caches/boot-1/in-use/t/b/f", "logs/old.log"),
        *("containers/t/container.log", "containers/t/container.log.parts/1", "runc/t/upper/f"),
        *("volumes/f1/data/f", "volumes/f0/data/f", "volumes/.pool/aside/f", "volumes/.pool.img"),
    ):
        (data / name).parent.mkdir(parents=True, exist_ok=True)
        (data / name).write_bytes(os.urandom(UNIT))
    os.link(data / "downloads/a.file", data / "containers/t/download")
    os.link(data / "containers/t/container.log", data / "logs/t.log")
    os.truncate(data / "volumes/f1/data/f", 100 * UNIT)
    (data / "volumes/f1/data/link").symlink_to(tmp_path / "store")
    volume = Volume(name="db", folders=[{"cell_id": "c1", "folder_id": "f1"}])
    volume.set_aside.add(id="1-a", cell_id="c1", path=str(data / "volumes/.pool/aside"))
    layout = CellLayout("c1", data, tmp_path, ["runc"])

    volumes = layout.volumes([volume], [data / "volumes/f0"])
    parts = DiskMeasurement(data).run([*layout.prunable(), *volumes, *layout.rest()])

    du = subprocess.check_output(["du", "-sxB1", tmp_path])
    assert sum(each.size_bytes for each in parts) == int(du.split()[0])
    assert {
        (each.kind, each.volume): (each.size_bytes // UNIT, each.reclaimable_bytes // UNIT)
        for each in parts
        if each.size_bytes >= UNIT
    } == {
        (DiskPart.BUILD_CACHES, ""): (3, 2),
        (DiskPart.LOGS, ""): (3, 2),
        (DiskPart.VOLUMES, "db"): (1, 0),
        (DiskPart.VOLUME_POOL, ""): (1, 0),
        (DiskPart.SET_ASIDE_VOLUMES, "db"): (1, 1),
        (DiskPart.SET_ASIDE_VOLUMES, ""): (1, 1),
        (DiskPart.CONTAINERS, ""): (2, 0),
        (DiskPart.OTHER, ""): (2, 0),
    }
