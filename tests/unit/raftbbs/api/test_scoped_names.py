"""Names are unique per domain, and a second workload with the same name gets a generated guid."""

import asyncio
import re

import pytest

from diegod.models.definitions.features import CELL_FEATURES, SCOPED_NAMES
from diegod.models.errors import Reason
from diegod.raftbbs.store.verification import verify
from diegod.v1.lrp_pb2 import ControlLrpRequest
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, service, two_teams
from tests.unit.raftbbs.bbs import a_task, refused


@pytest.fixture
async def teams(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.router("apps.test")
        yield teams
        verify(teams.bbs.member.environment)


async def by_name(teams, caller, definition):
    reply = await teams.call(caller, "LrpService/Desire", definition=definition, by_name=True)
    return reply.desired_lrp


async def found(teams, caller, name, domain):
    reply = await teams.call(caller, "LrpService/Get", process_guid=name, in_domain=domain)
    return reply.desired_lrp


async def test_only_the_second_workload_with_a_name_gets_a_generated_guid(teams):
    blog = await by_name(teams, BLOG, service("db", "blog"))
    shop = await by_name(teams, SHOP, service("db", "shop"))
    assert (blog.process_guid, blog.name, shop.name) == ("db", "", "db")
    assert re.fullmatch("db-[0-9a-f]{6}", shop.process_guid)
    assert (await found(teams, SHOP, "db", "shop")).definition.domain == "shop"
    assert (await refused(found(teams, SHOP, "db", "blog"))).reason is Reason.PERMISSION_DENIED
    assert (await refused(found(teams, ADMIN, "db", "other"))).reason is Reason.RESOURCE_NOT_FOUND
    assert (await teams.call(ADMIN, "ClusterService/GetStatus")).collisions == []

    await teams.call(BLOG, "LrpService/Remove", process_guid="db")
    again = await by_name(teams, SHOP, service("db", "shop"))
    assert (again.process_guid, again.version) == (shop.process_guid, 1)


async def test_concurrent_requests_create_one_lrp_and_one_task_for_each_domain(teams):
    callers = [(BLOG, "blog"), (SHOP, "shop"), (SHOP, "shop"), (ADMIN, "third")]
    lrps = await asyncio.gather(*(by_name(teams, by, service("db", d)) for by, d in callers))
    replies = await asyncio.gather(
        *(
            teams.call(by, "TaskService/Desire", definition=a_task("", name="job", domain=d))
            for by, d in callers
        )
    )
    for guids in ([row.process_guid for row in lrps], [each.task.task_guid for each in replies]):
        assert guids[0] in ("db", "job")
        assert guids[1] == guids[2]
        assert len(set(guids)) == 3
    reply = await teams.call(SHOP, "TaskService/Get", task_guid="job", in_domain="shop")
    assert (reply.task.task_guid, reply.task.definition.name) == (guids[1], "job")


async def test_a_request_with_only_a_guid_keeps_its_meaning(teams):
    await teams.lrp(BLOG, service("db", "blog"))
    assert (
        await refused(teams.lrp(SHOP, service("db", "shop")))
    ).reason is Reason.PERMISSION_DENIED
    assert (await refused(teams.lrp(ADMIN, service("db", "shop")))).reason is Reason.INVALID_REQUEST
    guid = (await by_name(teams, SHOP, service("db", "shop"))).process_guid
    updated = await teams.lrp(SHOP, service(guid, "shop", memory_mb=99))
    assert (updated.name, updated.version) == ("db", 2)


async def test_by_name_gives_no_access_to_another_domains_guid(teams):
    await teams.lrp(BLOG, service("db", "blog"))
    for definition in (service("db", "shop", name="other"), service("db", "blog")):
        assert (await refused(by_name(teams, SHOP, definition))).reason is Reason.PERMISSION_DENIED


async def test_a_name_is_unique_in_its_domain_and_cannot_change(teams):
    await teams.lrp(ADMIN, service("a", "shop", name="db"))
    for second in (service("b", "shop", name="DB"), service("db", "shop")):
        assert (await refused(teams.lrp(ADMIN, second))).reason is Reason.RESOURCE_CONFLICT
    error = await refused(by_name(teams, ADMIN, service("DB", "shop")))
    assert error.reason is Reason.RESOURCE_CONFLICT
    error = await refused(teams.lrp(ADMIN, service("a", "shop", name="store")))
    assert error.reason is Reason.INVALID_REQUEST

    await teams.call(ADMIN, "TaskService/Desire", definition=a_task("a", name="job"))
    for task in (a_task("b", name="job"), a_task("job")):
        error = await refused(teams.call(ADMIN, "TaskService/Desire", definition=task))
        assert error.reason is Reason.RESOURCE_EXISTS


async def test_a_name_that_differs_only_in_case_from_another_domains_gets_a_generated_guid(teams):
    await by_name(teams, BLOG, service("db", "blog"))
    assert (await by_name(teams, SHOP, service("DB", "shop"))).name == "DB"


async def test_the_host_name_of_a_name_belongs_to_its_domain(teams):
    await by_name(teams, BLOG, service("db", "blog", "web.shop.apps.test"))
    await by_name(teams, BLOG, service("web", "blog"))
    await by_name(teams, SHOP, service("db", "shop"))
    for caller, definition in (
        (BLOG, service("other", "blog", "db.shop.apps.test")),
        (SHOP, service("web", "shop")),
    ):
        error = await refused(by_name(teams, caller, definition))
        assert error.reason is Reason.PERMISSION_DENIED


async def test_a_cell_without_scoped_names_prevents_new_names_and_networks_but_not_updates(teams):
    await by_name(teams, BLOG, service("db", "blog"))
    await by_name(teams, SHOP, service("db", "shop", networks=["back"]))
    await teams.register(features=CELL_FEATURES - {SCOPED_NAMES})
    for definition in (
        service("db", "third"),
        service("a", "third", name="b"),
        service("db", "blog", networks=["back"]),
    ):
        error = await refused(by_name(teams, ADMIN, definition))
        assert error.reason is Reason.INVALID_REQUEST
        assert re.search(r"cell \S+ lacks scoped-names", error.message)
    changed = service("db", "shop", networks=["back"], memory_mb=99)
    assert (await by_name(teams, SHOP, changed)).version == 2
    assert (await by_name(teams, BLOG, service("web", "blog", aliases=["www"]))).aliases == ["www"]


async def test_aliases_change_in_place_and_a_rollback_restores_them(teams):
    await teams.lrp(SHOP, service("db", "shop"))
    row = await teams.lrp(SHOP, service("db", "shop", aliases=["kv"]))
    assert (row.version, row.aliases) == (1, ["kv"])
    row = await teams.lrp(SHOP, service("db", "shop", hostname="box", networks=["back"]))
    assert (row.version, row.aliases, row.networks) == (2, ["box"], ["back"])
    back = {"process_guid": "db", "verb": ControlLrpRequest.ROLLBACK, "to_version": 1}
    row = (await teams.call(SHOP, "LrpService/Control", **back)).desired_lrp
    assert (row.aliases, row.networks) == (["kv"], [])


async def test_a_late_retry_does_not_run_a_deleted_task_again(teams):
    await teams.call(BLOG, "TaskService/Desire", definition=a_task("job", domain="blog"))
    request = {"definition": a_task("job", domain="shop"), "by_name": True}
    guid = (await teams.call(SHOP, "TaskService/Desire", **request)).task.task_guid
    await teams.call(SHOP, "TaskService/Cancel", task_guid=guid)
    await teams.call(SHOP, "TaskService/Delete", task_guid=guid)
    error = await refused(teams.call(SHOP, "TaskService/Desire", **request))
    assert error.reason is Reason.RESOURCE_EXISTS
