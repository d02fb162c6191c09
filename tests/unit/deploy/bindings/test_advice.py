"""The advice after `db restore --as` and `db import --as` also fits a copy for staging."""

import pytest

from diegod.deploy.databases.bound_apps import binding_advice
from diegod.deploy.databases.records import find_database
from tests.unit.deploy.bindings.bound_shop import WORKLOADS, bound_shop

pytestmark = pytest.mark.integration


async def test_a_copy_is_bound_to_one_app_and_a_move_names_its_workloads(tmp_path):
    async with bound_shop(tmp_path / "m1") as ann:
        new = await find_database(ann.api, "two")
        bind, move = await binding_advice(ann.api, "one", new)
        (replacement,) = await binding_advice(ann.api, "one", new, is_replacement=True)
        unused = await binding_advice(ann.api, "three", new, is_replacement=True)

    assert bind.endswith("diegod db bind two APP --replace")
    assert unused == [bind]
    for each in (move, replacement):
        assert each.endswith("diegod db bind two --from one")
        assert ", ".join(sorted(WORKLOADS)) in each
