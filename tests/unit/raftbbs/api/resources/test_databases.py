"""DatabaseService and the status show a database only to the users of its domain."""

import pytest

from diegod.engines.postgres import POSTGRES
from diegod.models.errors import Reason
from tests.unit.raftbbs.api.teams import BLOG, SHOP, two_teams
from tests.unit.raftbbs.bbs import refused

ONE = {"domain": "shop", "name": "one"}


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        yield teams


async def create_secret(teams, name, *keys):
    values = dict.fromkeys((POSTGRES.data_format, *keys), b"1")
    await teams.call(SHOP, "SecretService/Set", domain="shop", name=f"db_{name}", values=values)


async def commands(teams, user):
    status = (await teams.call(user, "ClusterService/GetStatus")).bbs
    found = [each.command for each in status.known_alarms if each.domain]
    assert len([each for each in status.alarms if "database" in each]) == len(found)
    return found


async def test_only_its_domain_sees_and_changes_a_database(teams):
    await create_secret(teams, "one")
    error = await refused(teams.call(BLOG, "DatabaseService/Update", **ONE, memory_mb=1))
    assert error.reason is Reason.PERMISSION_DENIED
    await teams.call(SHOP, "DatabaseService/Update", **ONE, memory_mb=300)

    (listed,) = (await teams.call(SHOP, "DatabaseService/List")).databases
    assert (listed.name, listed.memory_mb, listed.operation.by) == ("one", 300, str(SHOP))
    assert await commands(teams, SHOP) == ["diegod db create one -d shop"]
    for domain in ("", "shop"):
        assert not (await teams.call(BLOG, "DatabaseService/List", domain=domain)).databases
    assert await commands(teams, BLOG) == []


async def test_a_bad_update_names_each_field(teams):
    operation = {"kind": 99, "source": "a; b", "moment": {"seconds": 2**60}, "memory_mb": 2**31}
    sizes = {"replicas": 2, "memory_mb": 2**31, "size_mb": 2**31}
    error = await refused(
        teams.call(SHOP, "DatabaseService/Update", **ONE, **sizes, operation=operation)
    )
    assert {x.path for x in error.problems} == {*sizes, *(f"operation.{x}" for x in operation)}
