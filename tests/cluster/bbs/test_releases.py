"""Upgrades clusters that earlier releases created, with old and current members mixed."""

from contextlib import closing

import pytest

from diegod.client import Client
from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.process.statuses import FAILED, PERMANENT_FAILURE
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.environment import STORE_DIRECTORY
from diegod.raftbbs.store.identity import load
from diegod.v1.definition_pb2 import LrpDefinition
from tests.cluster.mixed import MEMBERS, NEW, OLD, Mixed, founded_by, unpack_release
from tests.cluster.roles import write_settings
from tests.packages.releases import FORMAT_3_COMMIT, PREVIOUS_RELEASE
from tests.unit.raftbbs.store.test_migration import lines_of

pytestmark = pytest.mark.long


@pytest.fixture
def mixed(tmp_path):
    with founded_by(PREVIOUS_RELEASE, tmp_path) as made:
        yield made


async def test_each_release_leads_and_survives_a_kill_during_an_upgrade(mixed: Mixed) -> None:
    """After the last member's upgrade, the previous release rejects its store."""
    await mixed.await_format(OLDEST_FORMAT, *MEMBERS)
    await mixed.write()
    for id_ in NEW:
        mixed.upgrade(id_)
        await mixed.write()
    await mixed.check(*MEMBERS)

    for leader in (OLD, *NEW):
        await mixed.let_lead(leader)
        await mixed.write()
        follower = NEW[0] if leader != NEW[0] else OLD
        mixed.processes.kill(follower)
        await mixed.write()
        mixed.processes.start(follower)
        await mixed.write()
        await mixed.check(*MEMBERS)
    assert [await mixed.cluster_format(id_) for id_ in NEW] == [OLDEST_FORMAT, OLDEST_FORMAT]
    assert [mixed.refusals(id_) for id_ in MEMBERS] == [[], [], []]

    mixed.upgrade(OLD)
    await mixed.await_format(CLUSTER_FORMAT, *MEMBERS)
    await mixed.write()
    await mixed.check(*MEMBERS)

    with pytest.raises(AssertionError, match=f"has cluster format {CLUSTER_FORMAT}, but"):
        mixed.upgrade(OLD, mixed.release)
    await mixed.write()
    await mixed.check(*NEW)


async def _desire_what_only_format_3_accepts(mixed):
    """Give two domains the same host name. The current rules reject the second LRP."""
    async with mixed.site.client() as admin:
        for team in ("shop", "blog"):
            await admin.users.set(team, "operator", [team])
    for team, path in (("shop", "/"), ("blog", "/login")):
        lrp = LrpDefinition(process_guid=team, domain=team, rootfs="preloaded:busybox")
        lrp.action.run.path = "true"
        lrp.ports.add(container_port=80)
        lrp.routes.http.add(hostname="shop.test", path=path)
        mixed.site.issue("user", team, mixed.site.folder / team)
        async with Client(mixed.site.endpoints(), mixed.site.folder / team) as operator:
            await operator.lrps.desire(lrp)


@pytest.mark.ci
async def test_a_member_joins_a_log_with_entries_of_format_3_and_has_the_same_rows(tmp_path):
    unpack_release(PREVIOUS_RELEASE, previous := tmp_path / "previous")
    with founded_by(FORMAT_3_COMMIT, tmp_path, members=[OLD]) as mixed:
        await mixed.await_format(3, OLD)
        await _desire_what_only_format_3_accepts(mixed)
        await mixed.write()
        new = mixed.site.add("bbs", NEW[0])
        write_settings(new, mixed.site.settings(new))
        too_old = mixed.join(new.id)
        assert (too_old.status, "install diegod 0.6" in too_old.err) == (PERMANENT_FAILURE, True)

        mixed.upgrade(OLD, previous)
        await mixed.await_format(OLDEST_FORMAT, OLD)
        too_early = mixed.join(new.id)
        assert (too_early.status, "diegod upgrade run" in too_early.err) == (FAILED, True)

        mixed.upgrade(OLD)
        mixed.join(new.id).succeeded()
        mixed.processes.start(new.id)
        await mixed.await_voters(2)
        await mixed.write()
        await mixed.check(OLD, new.id)
        async with mixed.site.client(mixed.site.nodes[OLD].address) as client:
            assert (await client.bbs_status()).log_first_index == 1
        mixed.processes.kill(OLD, new.id)

    rows = []
    for id_ in (OLD, new.id):
        with closing(load(mixed.site.nodes[id_].data / STORE_DIRECTORY)[0]) as store:
            rows.append(lines_of(store))
    assert rows[0] == rows[1]
    lrps = [line["row"]["process_guid"] for line in rows[1] if line["kind"] == "lrp"]
    assert lrps == ["shop", "blog"]
