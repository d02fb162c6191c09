"""The choice of a volume's backup by its time."""

import pytest

from diegod.models.timestamps import stamp
from diegod.specs.volume_recovery import newest_before
from diegod.v1.volume_pb2 import VolumeBackup


def backup(name: str, at_s: float, *, consistent: bool = True, cell: str = "") -> VolumeBackup:
    taken_at = stamp(int(at_s * 1e9))
    return VolumeBackup(id=name, taken_at=taken_at, consistent=consistent, cell_id=cell)


BACKUPS = [
    backup("torn-first", 50.5, consistent=False),
    backup("local", 100.9, cell="cell-1"),
    backup("off-site", 100.9),
    backup("later", 200.1),
    backup("torn-last", 300.5, consistent=False),
]


@pytest.mark.parametrize(
    ("moment_s", "expected"),
    [
        (49.9, None),
        (99.9, "torn-first"),
        (100, "local"),
        (199.9, "local"),
        (200, "later"),
        (300, "torn-last"),
        (301, "later"),
        (None, "later"),
    ],
)
def test_a_time_selects_the_newest_earlier_backup(moment_s, expected):
    for backups in (BACKUPS, BACKUPS[::-1]):
        found = newest_before(backups, moment_s)
        assert (found and found.id) == expected
