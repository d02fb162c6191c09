"""The rules that protect traffic apply to every client, not only to the command line."""

import pytest

from diegod.cli.terminal.session import Session
from diegod.client import DomainError, Reason
from diegod.deploy.documents import lrps as documents
from diegod.v1.definition_pb2 import LrpDefinition, Routes


def an_lrp(name, *routes, **fields):
    return LrpDefinition(
        process_guid=name,
        rootfs="preloaded:busybox",
        action={"run": {"path": "sleep", "args": ["600"]}},
        ports=[{"container_port": 8080}],
        routes={"http": [{"port": 8080, **each} for each in routes]},
        **{"instances": 0, **fields},
    )


@pytest.fixture
async def client(dev):
    async with dev.client() as client:
        yield client
        for lrp in await client.lrps.list():
            if not lrp.removing:  # otherwise its record can disappear at any moment
                await client.lrps.remove(lrp.process_guid)


async def test_a_moved_route_is_removed_only_by_a_client_that_has_seen_it(client):
    route = {"hostname": "shop.example.com"}
    await client.lrps.desire(an_lrp("blue", route))
    await client.lrps.desire(an_lrp("green"))
    await client.lrps.move_routes(Routes(http=[route]), "green", force=True)
    with pytest.raises(DomainError, match=r"would remove shop\.example\.com") as raised:
        await client.lrps.desire(an_lrp("green"))
    assert raised.value.reason is Reason.RESOURCE_CONFLICT
    stored = await documents.store(
        Session(), client, an_lrp("green"), at=None, removes_routes=True, cause="test"
    )
    assert not stored.routes.http


async def test_two_lrps_cannot_redirect_to_each_other(client):
    await client.lrps.desire(an_lrp("a", {"hostname": "a.test", "redirect_to": "b.test"}))
    with pytest.raises(DomainError, match=r"redirect loop b\.test → a\.test → b\.test"):
        await client.lrps.desire(an_lrp("b", {"hostname": "b.test", "redirect_to": "a.test"}))


async def test_a_canary_share_needs_another_instance(client):
    route, update = {"hostname": "c.test"}, {"canaries": 1, "canary_percent": 5}
    await client.lrps.desire(an_lrp("c", route, instances=1))
    with pytest.raises(DomainError, match="would replace every instance of c"):
        await client.lrps.desire(an_lrp("c", route, instances=1, update=update))
    await client.lrps.desire(an_lrp("c", route, instances=2, update=update))


@pytest.mark.parametrize("changes_definition", [False, True])
async def test_only_a_concurrent_change_of_the_definition_is_a_conflict(
    client, monkeypatch, changes_definition
):
    await client.lrps.desire(an_lrp("web"))
    read, calls = documents.stored_lrp, []

    async def read_then_change(client, definition):
        found = await read(client, definition)
        if not calls:
            await client.lrps.desire(an_lrp("web", annotation="other"))
            if not changes_definition:
                await client.lrps.desire(an_lrp("web"))
        calls.append(found)
        return found

    monkeypatch.setattr(documents, "stored_lrp", read_then_change)
    storing = documents.store(
        Session(), client, an_lrp("web", annotation="mine"), at=None, cause="test"
    )
    if changes_definition:
        with pytest.raises(DomainError, match="revision"):
            await storing
    else:
        assert (await storing).definition.annotation == "mine"
