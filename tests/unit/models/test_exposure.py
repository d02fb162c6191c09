"""In-place changes to `public` and `automatic_hostname`, and the related cluster settings."""

import pytest

from diegod.config.cluster_changes import change_problems
from diegod.models.definitions.in_place import changed_in_place
from diegod.models.network.exposure import has_public_address
from diegod.models.validation.admission import fill_defaults
from diegod.specs.plan import plan
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp


def web(port, **fields):
    definition = LrpDefinition(process_guid="web", rootfs="docker://a", ports=[port], **fields)
    fill_defaults(definition)
    return definition


@pytest.mark.parametrize("before", [{}, {"public": True}, {"public": False}])
@pytest.mark.parametrize("after", [{}, {"public": True}, {"public": False}])
def test_changing_exposure_does_not_replace_instances(before, after):
    stored = web({"container_port": 80, **before})
    requested = web({"container_port": 80, **after}, automatic_hostname=True)
    assert changed_in_place(stored, requested) == requested
    row = DesiredLrp(domain="default", instances=1, version=3, definition=stored)
    assert plan(row, [], requested).version == 3
    assert changed_in_place(stored, web({"container_port": 81, **after})) is None


@pytest.mark.parametrize(
    ("address", "is_public"),
    [("10.0.0.1", False), ("100.64.0.1", False), ("fd00::1", False), ("203.0.113.7", True)],
)
def test_public_addresses_are_distinguished_from_private_ones(address, is_public):
    assert has_public_address(["192.168.1.2", address]) is is_public


@pytest.mark.parametrize(
    ("key", "value", "is_valid"),
    [
        ("publish-all", "False", True),
        ("publish-all", "no", False),
        ("host-port-clients", "2001:db8::/32", True),
        ("host-port-clients", "10.0.0.1/24", False),
        ("host-port-clients", "fe80::1%}; flush ruleset", False),
    ],
)
def test_exposure_setting_values_are_validated(key, value, is_valid):
    assert bool([*change_problems(key, "", (), [value], is_set=True)]) is not is_valid
