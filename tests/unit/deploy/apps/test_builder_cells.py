"""A Dockerfile is built on a cell whose backend for images has user namespaces."""

import pytest

from diegod.deploy.apps.dockerfile import builder_obstacle
from diegod.models.definitions.features import CELL_FEATURES
from diegod.v1.record_pb2 import Cell

OF_IMAGES = {"default_rootfs_providers": ["docker"]}


@pytest.mark.parametrize(
    ("fields", "can_build"),
    [
        ({"backends": [{"name": "vetted", **OF_IMAGES}]}, True),
        ({"backends": [{"unsupported_options": ["user_namespace"], **OF_IMAGES}, {}]}, False),
        ({"backend": "exec, runc"}, True),
        ({"backend": "vetted"}, False),
    ],
)
def test_a_name_decides_only_for_a_cell_of_an_earlier_release(fields, can_build):
    cell = Cell(state=Cell.PRESENT, rootfs_providers=["docker"], features=CELL_FEATURES, **fields)
    assert (not builder_obstacle(cell)) is can_build
