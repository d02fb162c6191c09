"""A cluster that an earlier release created, in the middle of an upgrade.

Both versions run as real processes. The earlier one is unpacked from its commit.
"""

import asyncio
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from diegod.client.tasks import task_definition
from tests.cluster.roles import Processes, Site, new_site, write_settings
from tests.cluster.terminal import Done, new_terminal
from tests.packages.releases import unpack_source

OLD, *NEW = MEMBERS = ("bbs-1", "bbs-2", "bbs-3")
LEAD_TRIES = 20


@dataclass
class Mixed:
    """A cluster in the middle of an upgrade, and the writes that it has acknowledged."""

    site: Site
    processes: Processes
    release: Path
    acknowledged: set[str] = field(default_factory=set)

    async def write(self, count: int = 20) -> None:
        """Write this many more records through any leader, and wait for the acknowledgements."""
        async with self.site.client(timeout_s=15.0) as client:
            for _ in range(count):
                guid = f"t{len(self.acknowledged)}"
                nowhere = task_definition(guid, rootfs="preloaded:nowhere", argv=["true"])
                await client.tasks.desire(nowhere)
                self.acknowledged.add(guid)

    async def check(self, *members: str) -> None:
        """Check with a linearizable read that each of these members has all acknowledged writes."""
        for id_ in members:
            async with self.site.client(self.site.nodes[id_].address, timeout_s=15.0) as client:
                tasks = await client.tasks.list()
            assert self.acknowledged <= {task.task_guid for task in tasks}, id_

    async def let_lead(self, id_: str) -> None:
        """Kill the leader repeatedly until this member is elected."""
        for _ in range(LEAD_TRIES):
            leader = await self.leader()
            if leader == id_:
                return
            self.processes.kill(leader)
            await self.write(1)
            await asyncio.to_thread(self.processes.start, leader)
            await self.write(1)
        raise AssertionError(f"{id_} was not elected {LEAD_TRIES} times in a row")

    def upgrade(self, id_: str, release: Path | None = None) -> None:
        """Restart a node with the unpacked release, or with the current version."""
        assert self.processes.stop(id_) == 0
        self.processes.releases.pop(id_, None)
        if release is not None:
            self.processes.releases[id_] = release
        self.processes.start(id_)

    def join(self, id_: str, *options: str) -> Done:
        """Run `bbs join` of the current version."""
        address, config = self.site.nodes[OLD].address, self.site.nodes[id_].config
        return self.site.terminal.run("bbs", "join", address, "--config", str(config), *options)

    async def await_voters(self, count: int) -> None:
        async with asyncio.timeout(60), self.site.client(self.site.nodes[OLD].address) as client:
            while sum(not each.learner for each in (await client.bbs_status()).members) < count:
                await asyncio.sleep(0.1)

    async def await_format(self, cluster_format: int, *members: str) -> None:
        async with asyncio.timeout(30):
            while {await self.cluster_format(id_) for id_ in members} != {cluster_format}:
                await asyncio.sleep(0.1)

    async def leader(self) -> str:
        async with asyncio.timeout(20), self.site.client() as client:
            while not (known := (await client.bbs_status()).leader_id):
                await asyncio.sleep(0.1)
        return known

    async def cluster_format(self, id_: str) -> int:
        async with self.site.client(self.site.nodes[id_].address) as client:
            return (await client.bbs_status()).cluster_format

    def refusals(self, id_: str) -> list[str]:
        """Return the reasons that a member has logged for rejecting other nodes."""
        lines = self.site.nodes[id_].log.read_text().splitlines()
        return [line for line in lines if "link.refused" in line]


def unpack_release(commit: str, directory: Path) -> None:
    """Unpack a release with its plugins, for use in PYTHONPATH."""
    source = directory / "source"
    source.mkdir(parents=True)
    unpack_source(commit, source)
    for package in (source / "diegod", *source.glob("plugins/*/diegod_*")):
        package.rename(directory / package.name)
    shutil.rmtree(source)


@contextmanager
def founded_by(
    commit: str,
    folder: Path,
    others: Mapping[str, str] | None = None,
    members: Sequence[str] = MEMBERS,
    **settings: Mapping[str, object],
) -> Iterator[Mixed]:
    """Start the members of that release.

    `others` maps the ids of additional nodes to their roles. Those nodes are not started.
    `settings` has additional settings for each role.
    """
    release, home = folder / "release", folder / "home"
    unpack_release(commit, release)
    site = new_site(new_terminal(home).with_environ(PYTHONPATH=str(release)))
    for id_, role in {**dict.fromkeys(members, "bbs"), **(others or {})}.items():
        site.add(role, id_)
    site.issue("user", "alice", site.folder / "alice")
    for node in site.nodes.values():
        sections = site.settings(node)
        sections[node.role] |= settings.get(node.role, {})
        write_settings(node, sections)
    site.init_stores()
    current = Site(new_terminal(home), site.cluster, site.nodes)
    made = Mixed(current, Processes(current), release)
    made.processes.releases = dict.fromkeys(site.nodes, release)
    try:
        made.processes.start(*members)
        yield made
    finally:
        made.processes.end()
