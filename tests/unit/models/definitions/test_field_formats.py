"""The fields that are rejected while the cluster has format 3."""

import pytest

from diegod.models.definitions import features
from diegod.models.definitions.field_formats import FIELDS_OF_FEATURE, newer_fields
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import Cell


def test_each_cell_feature_added_after_format_3_is_mapped_to_its_fields() -> None:
    newer = features.CELL_FEATURES - features.cell_features(Cell(os="linux"))
    without_fields = {features.EXEC_OVERRIDES, features.HOST_ACCESS, features.GRANTS}
    without_fields |= {features.PORT_FORWARD, features.VOLUME_REFILLS, features.PORT_FILTER}
    without_fields |= {features.NESTED_IMAGE_VOLUMES, features.API_SOCKET}
    without_fields |= {features.CONFINED_DOMAINS, features.GIT_POLLS, features.DATABASE_MEMBERS}
    without_fields |= {features.ROUTE_OPTIONS, features.DETACHED_EXEC, features.FILE_CONTENT}
    without_fields |= {
        features.FILE_EDITS,
        features.BACKGROUND_PROCESSES,
        features.DEFAULT_ISOLATION,
    }
    of_later_formats = {features.SHARED_NETWORKS, features.BACKEND_CHOICE, features.DISCARD_OUTPUT}
    assert FIELDS_OF_FEATURE.keys() == newer - without_fields - of_later_formats


@pytest.mark.parametrize("fields", [{"networks": ["front/edge"]}, {"dns_mode": "ROUND_ROBIN"}])
def test_shared_networks_and_dns_modes_need_format_5(fields) -> None:
    assert newer_fields(LrpDefinition(**fields)).cluster_format == 5


@pytest.mark.parametrize(
    "fields",
    [
        {"container": {"backend": "gvisor"}},
        {"placement": {"parameters": {"a": "b"}}},
        {"placement": {"constraints": [" number(tag.price) < 1"]}},
        {"placement": {"preferences": [{"constraint": "number(tag.price) < 1"}]}},
    ],
)
def test_backends_parameters_and_numbers_need_format_7(fields) -> None:
    assert newer_fields(LrpDefinition(**fields)).cluster_format == 7
