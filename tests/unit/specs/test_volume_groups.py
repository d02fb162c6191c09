"""Which volumes a set of definitions needs on one cell."""

from diegod.specs.volume_groups import partners, split_groups
from diegod.v1.definition_pb2 import LrpDefinition, VolumeMount
from diegod.v1.record_pb2 import Volume, VolumeFolder


def lrps(*groups: str, per_instance: bool = False) -> list[LrpDefinition]:
    return [
        LrpDefinition(
            process_guid=names,
            instances=2,
            volume_mounts=[VolumeMount(volume=name, per_instance=per_instance) for name in names],
        )
        for names in groups
    ]


def volume(*cells: str, used_mb: int = 0, shared: bool = False) -> Volume:
    folders = [VolumeFolder(index=n, cell_id=each, used_mb=used_mb) for n, each in enumerate(cells)]
    return Volume(domain="default", folders=folders, shared=shared)


def test_new_volumes_are_placed_with_one_that_has_a_cell() -> None:
    volumes = {"a": volume(), "b": volume(), "c": volume("cell-1"), "d": volume(), "e": volume()}
    assert partners(lrps("ab", "bc", "d", "e"), volumes) == {"a": "c", "b": "c"}


def test_the_smaller_volume_of_a_split_group_is_to_be_moved() -> None:
    volumes = {"a": volume("cell-1"), "b": volume(), "c": volume("cell-2", used_mb=9)}
    (found,) = split_groups(lrps("ab", "bc"), volumes)
    assert found.endswith("Run: diegod volume move a cell-2")


def test_shared_volumes_and_the_directories_of_different_replicas_are_not_split() -> None:
    volumes = {"a": volume("cell-1", "cell-2"), "s": volume("cell-3", shared=True)}
    volumes |= {"b": volume("cell-1", "cell-2"), "c": volume("cell-1", "cell-3")}
    assert not [*split_groups(lrps("as", "ab", per_instance=True), volumes)]
    (found,) = split_groups(lrps("ac", per_instance=True), volumes)
    assert found.endswith("diegod volume move c cell-2 --index 1")
