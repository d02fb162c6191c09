"""The state of replicated directories, and the mounts that can be combined with them."""

import pytest

from diegod.models.replication.directories import awaits_conversion, cells_with_data
from diegod.models.replication.mounts import combination_problem
from diegod.models.replication.text import survival_text
from diegod.v1.record_pb2 import PromotionOffer, Volume, VolumeFolder, VolumeUse

VOLUMES = {
    "db": Volume(replicas=2),
    "reduced": Volume(replicas=1, folders=[{"replication": {"active": True}}]),
    "foreign": Volume(replicas=2, domain="other"),
    "plain": Volume(),
    "shared": Volume(shared=True),
}


@pytest.mark.parametrize(
    ("first", "second", "is_rejected"),
    [
        ("db", VolumeUse(volume="db"), False),
        ("db", VolumeUse(volume="db", per_instance=True), True),
        ("db", VolumeUse(volume="plain"), True),
        ("db", VolumeUse(volume="unknown"), True),
        ("db", VolumeUse(volume="shared"), False),
        ("db", VolumeUse(volume="shared", written=True), True),
        ("plain", VolumeUse(volume="reduced"), True),
        ("plain", VolumeUse(volume="foreign"), False),
    ],
)
def test_replicated_directory_cannot_be_mounted_with_other_volumes(first, second, is_rejected):
    uses = [VolumeUse(volume=first, written=True), second]
    assert bool(combination_problem(uses, VOLUMES.get)) == is_rejected


@pytest.mark.parametrize(
    "fields",
    [
        {"lost": True},
        {"moving_to": "c2"},
        {"refill": {}},
        {"replication": {"active": True}},
        {"replication": {"problem": "the pool is full"}},
    ],
)
def test_only_an_idle_unreplicated_directory_awaits_conversion(fields):
    assert awaits_conversion(VOLUMES["db"], VolumeFolder())
    assert not awaits_conversion(VOLUMES["db"], VolumeFolder(**fields))


def test_cells_with_data_include_replicas_and_set_aside_copies():
    folder = VolumeFolder(cell_id="c1", replication={"replicas": [{"cell_id": "c2"}]})
    volume = Volume(folders=[folder], set_aside=[{"cell_id": "c3"}])
    assert cells_with_data(volume) == {"c1", "c2", "c3"}


def test_rounding_never_understates_the_period_of_lost_writes():
    offer = PromotionOffer(complete_until={"seconds": 59, "nanos": 999_999_999}, loss_ms=18_001)
    assert "00:00:59 UTC survived, and at most 19 s" in survival_text(offer)
