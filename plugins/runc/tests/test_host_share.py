"""Each OCI backend of a cell gets the host's facts, and retains the names of its resources."""

from pathlib import Path

import pytest
from diegod.contracts.backend import HostFacts, Owner
from diegod.oci.host_share import claim

OF_FIRST = {"address": "10.0.0.1", "run_dir": "/run/node", "subnet": "10.9.0.0/24"}
OF_OTHERS = {"address": "10.0.0.1", "run_dir": "/run/node"}


@pytest.fixture
def claims(tmp_path):
    """Start a cell with these backends. Those in `earlier` have run under release 0.5."""

    def start(*names, earlier=(), **given):
        for name in earlier:
            (tmp_path / name).mkdir()
            (tmp_path / name / "subnet.json").touch()
        facts = (HostFacts(x, Path("/run/node"), "10.0.0.1", "10.9.0.0/24") for x in names)
        owners = (Owner("c", "cell-1", each) for each in facts)
        return {
            name: claim(owner, tmp_path / name, given.get(name, {}))
            for name, owner in zip(names, owners, strict=True)
        }

    return start


def test_no_name_is_special_and_a_new_order_changes_nothing(claims):
    expected = {"vetted": (OF_FIRST, ""), "runc": (OF_OTHERS, "runc")}
    assert claims("vetted", "runc") == expected
    assert claims("runc", "vetted") == expected


def test_runc_retains_its_names_if_an_upgrade_lists_another_backend_first(claims):
    found = claims("gvisor", "runc", earlier=["runc"])
    assert found == {"gvisor": (OF_OTHERS, "gvisor"), "runc": (OF_FIRST, "")}


def test_a_subclass_retains_the_run_directory_and_the_names_that_it_had(claims):
    expected = {"runc": (OF_OTHERS, "runc"), "vetted": ({"address": "10.0.0.1"}, "")}
    assert claims("runc", "vetted", earlier=["vetted"]) == expected


@pytest.mark.parametrize(("run_dir", "suffix"), [("/run/node", "vetted"), ("/run/own", "")])
def test_two_earlier_backends_are_separated_only_if_they_collided(claims, run_dir, suffix):
    found = claims("runc", "vetted", earlier=["runc", "vetted"], vetted={"run_dir": run_dir})
    assert (found["runc"][1], found["vetted"][1]) == ("", suffix)
