"""Recovery after two of three members are lost. tests/packages runs the manual's page."""

import asyncio
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.client import Client
from diegod.client.tasks import task_definition
from diegod.models.cluster.epochs import EPOCH_REVISIONS
from diegod.models.errors import DomainError
from diegod.v1.record_pb2 import Task
from tests.cluster.roles import Processes, Site, new_site
from tests.cluster.terminal import Terminal, new_terminal

pytestmark = [pytest.mark.long, pytest.mark.timeout(240)]
MEMBERS = ("bbs-1", "bbs-2", "bbs-3")
WRITES = 20


class Hosts:
    """The machines of the members."""

    def __init__(self, site: Site, processes: Processes, user: Terminal) -> None:
        self._site = site
        self._processes = processes
        self._user = user

    def start(self, *ids: str) -> None:
        self._processes.start(*ids)

    def kill(self, *ids: str) -> None:
        self._processes.kill(*ids)

    def stop(self, id_: str) -> None:
        self._processes.stop(id_)

    def run(self, id_: str, *arguments: str) -> str:
        shell = Terminal(self._user.home, {"DIEGOD_CONFIG": str(self._site.nodes[id_].config)})
        return shell.run(*arguments).succeeded().out


@pytest.fixture
def site(tmp_path: Path) -> Iterator[tuple[Site, Processes]]:
    site = new_site(new_terminal(tmp_path / "home"))
    for id_ in MEMBERS:
        site.add("bbs", id_)
    site.issue("user", "alice", site.folder / "alice")
    site.furnish()
    site.init_stores()
    processes = Processes(site)
    try:
        yield site, processes
    finally:
        processes.end()


async def written(client: Client, guid: str) -> Task:
    """Write a task that no cell can run, and return it once it is acknowledged."""
    nowhere = task_definition(guid, rootfs="preloaded:nowhere", argv=["true"])
    async with asyncio.timeout(30):
        while True:
            try:
                return (await client.tasks.desire(nowhere)).task
            except DomainError:
                await asyncio.sleep(0.2)


async def three_voters(client: Client) -> None:
    """Wait for three voters. Learners are promoted automatically once they have caught up."""
    async with asyncio.timeout(30):
        while True:
            try:
                members = list((await client.bbs_status()).members)
            except DomainError:
                members = []
            if [m.member_id for m in members if not m.learner] == list(MEMBERS):
                return
            await asyncio.sleep(0.2)


async def test_the_survivor_recovers_and_two_members_rejoin(site: tuple[Site, Processes]) -> None:
    lost = MEMBERS[1:]
    hosts = Hosts(*site, site[0].user())
    hosts.start(*MEMBERS)
    async with site[0].client() as client:
        before = {guid: await written(client, guid) for guid in (f"t{n}" for n in range(WRITES))}
    hosts.kill(*lost)

    hosts.stop("bbs-1")
    hosts.run("bbs-1", "bbs", "recover")
    hosts.start("bbs-1")
    status = hosts.run("bbs-1", "bbs", "status")
    assert "of epoch 2" in status
    assert re.search("^leader +bbs-1", status, re.MULTILINE)
    async with site[0].client(site[0].nodes["bbs-1"].address) as client:
        after = {task.task_guid: task for task in await client.tasks.list()}
        assert set(after) == set(before)
        assert all(task.state == Task.COMPLETED for task in after.values())
        assert {task.failure_reason for task in after.values()} == {
            "quorum recovered, outcome unknown"
        }
        new = await written(client, "new")
        assert new.state == Task.PENDING
        assert new.provenance.revision > EPOCH_REVISIONS
        epoch = (await client.bbs_status()).epoch
    assert epoch == 2
    old = site[0].nodes["bbs-1"].data / "store.before-epoch-2"
    assert (old / "data.mdb").exists()

    for id_ in lost:
        store = site[0].nodes[id_].data / "store"
        store.rename(store.with_suffix(".lost"))
        hosts.run(id_, "bbs", "join", site[0].nodes["bbs-1"].address, "--replace")
        hosts.start(id_)
    async with site[0].client() as client:
        await three_voters(client)
        await written(client, "with-three")
    hosts.kill("bbs-1")  # the two new members have all data, and keep serving
    others = [site[0].nodes[id_].address for id_ in lost]
    async with site[0].client(*others) as client:
        await written(client, "with-two")
        stored = {task.task_guid for task in await client.tasks.list()}
    assert stored == {*before, "new", "with-three", "with-two"}


async def test_a_member_from_the_old_epoch_is_rejected(site: tuple[Site, Processes]) -> None:
    """A member that was presumed lost returns with its store from the old epoch.

    It cannot commit anything alone, and the recovered member does not need it.
    """
    hosts = Hosts(*site, site[0].user())
    hosts.start(*MEMBERS)
    async with site[0].client() as client:
        await written(client, "before")
    hosts.kill(*MEMBERS)
    hosts.run("bbs-1", "bbs", "recover")
    hosts.start("bbs-1", "bbs-2")
    async with site[0].client(site[0].nodes["bbs-1"].address) as client:
        await written(client, "after")
    async with site[0].client(site[0].nodes["bbs-2"].address, timeout_s=3.0) as client:
        status = await client.bbs_status()
        assert (status.epoch, status.leader_id) == (1, "")
        nowhere = task_definition("old", rootfs="preloaded:nowhere", argv=["true"])
        with pytest.raises(DomainError):
            await client.tasks.desire(nowhere)
