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
        ({"backends": [{"name": "runc"}]}, False),
    ],
)
def test_the_capabilities_of_the_backend_for_images_decide(fields, can_build):
    cell = Cell(state=Cell.PRESENT, rootfs_providers=["docker"], features=CELL_FEATURES, **fields)
    assert (not builder_obstacle(cell)) is can_build
