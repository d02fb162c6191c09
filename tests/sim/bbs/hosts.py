"""The BBS simulation with lasting faults of the members' machines. The seed selects the fault.

All checks of `bbs` apply. In addition, the right member must lead, an alarm must name the fault,
and a cluster that could work must accept writes.
"""

import asyncio
import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from diegod.raftbbs.feed import Interest
from diegod.raftbbs.raft.api import LogLimits
from tests.sim.bbs.host_member import HostedMember
from tests.sim.bbs.run import Bbs
from tests.sim.roles import Build, voter
from tests.sim.simulation import Report, one_story, told
from tests.sim.world.loop import VirtualLoop

WITHIN_S = 30.0


class BbsHosts(Bbs):
    member_class = HostedMember
    members: list[HostedMember]

    async def run(self, kind: str) -> float:
        self.faults_end_s = 0.0
        for member in self.members:
            member.build = replace(member.build, limits=LogLimits())
            member.start()
        self._compare_again()
        await self.write()
        await asyncio.sleep(self.chance("start").uniform(2.5, 4.5))
        self.faults[kind] += 1
        await FAULTS[kind](self, self.leader)
        await self.write()
        await self.expect("all alarms clear", lambda: not self.alarms())
        self._check_end()
        return 0.0

    @property
    def leader(self) -> HostedMember | None:
        return next((each for each in self.members if each.leads), None)

    def others(self, member: HostedMember) -> list[HostedMember]:
        others = [each for each in self.members if each is not member]
        return self.chance("others").sample(others, len(others))

    def alarms(self) -> set[tuple[str, str]]:
        running = [each.member for each in self.members if each.member]
        return {(alarm.kind, alarm.about) for each in running for alarm in each.own_alarms}

    async def expect(self, what: str, condition: Callable[[], object]) -> None:
        if not await self.until(lambda: bool(condition()), WITHIN_S, 0.1):
            self.complain(f"not within {WITHIN_S:g} s: {what}")

    async def expect_alarm(self, kind: str, member: HostedMember) -> None:
        await self.expect(f"alarm {kind}", lambda: self.alarms() == {(kind, f"bbs/{member.name}")})

    async def expect_never(self, what: str, condition: Callable[[], bool], for_s: float) -> None:
        if await self.until(condition, for_s, 0.05):
            self.complain(what)

    async def write(self) -> None:
        ann = self.people[0]
        self.writer.know([voter(each.host).api_address for each in self.members])
        writing = self.clients[ann.name].spawn(self._write_until_done(ann))
        await self.expect("a write succeeds", writing.done)

    def _client(self, name, *role):
        client = super()._client(name, *role)
        if name == "ann":
            self.writer = client
        return client

    def leave_bare_majority(self, member: HostedMember) -> list[HostedMember]:
        """Power off other members until every write needs `member`, and return them."""
        off = self.others(member)[: len(self.members) // 2]
        for each in off:
            each.power_off()
        return off


async def _boots_at_another_address(bbs: BbsHosts, member: HostedMember) -> None:
    member.boot_at("moved")
    await bbs.expect_alarm("member_address", member)
    bbs.leave_bare_majority(member)
    await bbs.write()
    await _adopt(bbs, member)


async def _moves_while_leading(bbs: BbsHosts, member: HostedMember) -> None:
    member.host = "moved"
    member.update_listeners()
    await bbs.expect_alarm("member_address", member)
    await bbs.write()
    await _adopt(bbs, member)


async def _adopt(bbs: BbsHosts, member: HostedMember) -> None:
    member.set_address()
    await bbs.expect("the address is recorded", lambda: member.move is None)


async def _all_move(bbs: BbsHosts, member: HostedMember) -> None:
    for each in bbs.members:
        each.boot_at(f"new-{each.name}")
    order = bbs.chance("order").sample(bbs.members, len(bbs.members))
    for each in order:
        each.set_address(voter(order[0].host).api_address)
        await asyncio.sleep(bbs.chance("order").uniform(0, 4))
    await bbs.expect("all addresses are recorded", lambda: not any(each.move for each in order))


def _block(member: HostedMember, *addresses: str) -> None:
    member.blocked = set(addresses)
    member.update_listeners()


async def _api_port_blocked(bbs: BbsHosts, member: HostedMember) -> None:
    _block(member, voter(member.name).api_address)
    await bbs.expect_alarm("member_unreachable", member)
    await bbs.write()
    for _ in range(6):
        await asyncio.sleep(1.5)  # all logs are equal again
        if leader := bbs.leader:
            leader.power_off()
            await bbs.expect("an election", lambda: bbs.leader)
            await bbs.expect_never("an unreachable member was elected", lambda: member.leads, 0)
            leader.boot_at(leader.host)
            await bbs.expect("it follows", lambda m=leader: m.member.leadership.leader_id)
    _block(member)


async def _only_complete_log_is_unreachable(bbs: BbsHosts, member: HostedMember) -> None:
    _block(member, voter(member.name).api_address)
    await bbs.write()
    behind = bbs.leave_bare_majority(member)
    await bbs.write()
    for each in bbs.others(member):
        each.power_off()
    for each in behind:
        each.boot_at(each.host)
    await bbs.write()
    _block(member)


async def _raft_port_blocked(bbs: BbsHosts, member: HostedMember) -> None:
    _block(member, voter(member.name).raft_address)
    await bbs.expect_alarm("member_unreachable", member)
    bbs.leave_bare_majority(member)
    await bbs.write()
    _block(member)


async def _disks_fill(bbs: BbsHosts, member: HostedMember) -> None:
    member.free_disk_bytes = 0
    await bbs.expect("another member leads", lambda: bbs.leader not in (None, member))
    await bbs.write()
    for each in bbs.members:
        each.free_disk_bytes = 0
    await asyncio.sleep(8)
    leader = bbs.leader
    await bbs.expect_never("leadership is unstable", lambda: not (leader and leader.leads), 6)
    member.free_disk_bytes = 1 << 40
    await bbs.expect("the only member with disk space leads", lambda: member.leads)
    for each in bbs.members:
        each.free_disk_bytes = 1 << 40


async def _disk_hangs(bbs: BbsHosts, member: HostedMember) -> None:
    watcher = member.member.feed.subscribe(Interest())
    member.paced.hang(45)
    await asyncio.sleep(10)
    await bbs.expect_never("a blocked member claims to lead", lambda: member.leads, 0.1)
    await bbs.expect_never("a blocked member serves a watch", lambda: not watcher.ended, 0.1)
    member.member.feed.unsubscribe(watcher)
    await bbs.write()
    await bbs.expect_alarm("disk_hung", member)
    await bbs.expect("it follows", lambda: member.member.leadership.leader_id)
    bbs.leave_bare_majority(member)


def _clone(bbs: BbsHosts, member: HostedMember) -> HostedMember:
    clone = HostedMember(bbs, member.name, member.folder.with_name("clone"), member.build)
    shutil.copyfile(member.folder / "data.mdb", clone.folder / "data.mdb")
    clone.lives = 1000  # so that the clone generates different random ids
    bbs.roles.append(clone)
    return clone


async def _expect_no_part_in_raft(bbs: BbsHosts, clone: HostedMember) -> None:
    def follows() -> bool:
        return bool(clone.member and clone.member.leadership.leader_id)

    await bbs.expect_never("a clone takes part in Raft", follows, 12)


async def _clone_boots_first(bbs: BbsHosts, member: HostedMember) -> None:
    member.power_off()
    clone = _clone(bbs, member)
    clone.boot_at("clone")
    await _expect_no_part_in_raft(bbs, clone)
    member.boot_at(member.host)
    await bbs.expect("the clone is marked", lambda: clone.is_marked_as_clone)
    bbs.leave_bare_majority(member)


async def _old_copy_replaces_the_original(bbs: BbsHosts, member: HostedMember) -> None:
    clone = _clone(bbs, member)
    await bbs.write()
    await asyncio.sleep(3)
    member.power_off()
    clone.boot_at(member.host)
    await _expect_no_part_in_raft(bbs, clone)


FAULTS = {
    each.__name__.lstrip("_"): each
    for each in (
        *(_boots_at_another_address, _moves_while_leading, _all_move, _api_port_blocked),
        *(_only_complete_log_is_unreachable, _raft_port_blocked, _disks_fill),
        *(_clone_boots_first, _old_copy_replaces_the_original, _disk_hangs),
    )
}
KINDS = tuple(FAULTS)


def simulate(seed: int | str, *, verbose: bool = False) -> Report:
    with one_story() as place:
        return _run(seed, *place, verbose)


def _run(seed: int | str, loop: VirtualLoop, directory: Path, verbose: bool) -> Report:
    bbs = BbsHosts(seed, directory, loop, verbose, Build())
    return told(bbs, bbs.run(KINDS[int(seed) % len(KINDS)]))
