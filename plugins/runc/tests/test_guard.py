"""The kernel's events start a check of the network only if they concern the cell's own table."""

import asyncio

import pytest
from diegod.oci.network import guard
from diegod.oci.network.netlink import nftables_generation
from tests.namespaces import new_namespace

pytestmark = pytest.mark.root


@pytest.fixture
def host(monkeypatch):
    monkeypatch.setattr(guard, "_SETTLE_S", 0.01)
    monkeypatch.setattr(guard, "_POLL_INTERVAL_S", 600)
    with new_namespace() as created:
        created.run("nft 'add table inet own; add chain inet own c; add rule inet own c accept'")
        yield created


@pytest.fixture
async def checked(host):
    event = asyncio.Event()

    async def restore():
        event.set()
        return ""

    with host.entered():
        guarding = asyncio.create_task(guard.guard("own", [restore], print))
        await asyncio.sleep(0)  # it opens its socket
    yield event
    guarding.cancel()


@pytest.mark.parametrize("damage", ["flush ruleset", "flush chain inet own c"])
async def test_only_a_change_of_the_own_table_starts_a_check(host, checked, damage):
    host.run("nft add table inet own_neighbour")
    await asyncio.sleep(0.2)
    assert not checked.is_set()
    host.run(f"nft add table inet other; nft {damage}")
    await asyncio.wait_for(checked.wait(), 30)


async def test_lost_events_start_a_check(host, checked):
    elements = "seq -f 'add element inet other s { %g }' 20000"
    host.run("nft 'add table inet other; add set inet other s { type inet_service; }'")
    host.run(f"{elements} | nft -f -; nft delete table inet own")
    assert await asyncio.wait_for(checked.wait(), 30)


async def test_changes_of_other_tables_do_not_postpone_the_poll(host, checked, monkeypatch):
    monkeypatch.setattr(guard, "_POLL_INTERVAL_S", 0.5)
    host.run("nft delete table inet own")
    assert await asyncio.wait_for(checked.wait(), 30)
    checked.clear()
    async with asyncio.timeout(30):
        while not checked.is_set():
            host.run("nft 'add table inet other; delete table inet other'")
            await asyncio.sleep(0.02)


@pytest.mark.parametrize(
    "change", ["flush ruleset", "flush chain inet own c", "delete element inet own s '{ 80 }'"]
)
def test_the_generation_changes_only_with_the_rules(host, change):
    host.run("nft 'add set inet own s { type inet_service; elements = { 80 } }'")
    with host.entered():
        before = nftables_generation()
        host.run("nft list ruleset")
        assert nftables_generation() == before
        host.run(f"nft {change}")
        assert nftables_generation() != before
