"""A simulated member whose machine can change its address, block a port, or lose its disk."""

from diegod.internal.v1.member_probe_pb2 import MemberAddress
from diegod.models.network.host_port import host_of
from diegod.raftbbs import assembly
from diegod.raftbbs.loops import until_one_fails
from diegod.raftbbs.monitor.probes import ClonedStoreError, MemberHost, PendingMove
from tests.sim.bbs.member import BbsMember, PacedDriver
from tests.sim.roles import voter
from tests.sim.world.host import Process


class HostedMember(BbsMember):
    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.host = self.name
        self.blocked: set[str] = set()
        self.free_disk_bytes = 1 << 40
        self.move: PendingMove | None = None
        self.is_marked_as_clone = False

    def member_host(self) -> MemberHost:
        return MemberHost(lambda at: host_of(at) == self.host, lambda at: self.host, self.move)

    def driver(self, ticking) -> PacedDriver:
        self.paced = super().driver(ticking)
        return self.paced

    def serve(self, process: Process, assembled: assembly.BbsMember) -> None:
        self._assembled = assembled
        self.environment.free_disk_bytes = lambda: self.free_disk_bytes
        self.update_listeners()
        process.main(self._run(assembled))

    async def _run(self, assembled: assembly.BbsMember) -> None:
        try:
            await until_one_fails(*assembled.loops())
        except ClonedStoreError:
            self.is_marked_as_clone, self.may_live = True, False
            self.ring.network.at(0.0, self.kill)
            await self.ring.loop.create_future()

    def update_listeners(self) -> None:
        """Listen on the open ports of the current host, and break connections to any others."""
        network, own = self.ring.network, voter(self.host)
        ports = {own.api_address: self._assembled.api, own.raft_address: self._assembled.raft}
        for address, listener in list(network.listeners.items()):
            if listener.process is self.process:
                del network.listeners[address]
        for address in sorted(ports.keys() - self.blocked):
            network.listen(address, self.process, ports[address])
        for wire in list(network.wires):
            if wire.server is self.process and wire.address not in network.listeners:
                wire.break_off("No route to host")

    def boot_at(self, host: str) -> None:
        self.kill()
        self.host, self.may_live = host, True
        self.start()

    def power_off(self) -> None:
        self.may_live = False
        self.kill()

    def set_address(self, *seeds: str) -> None:
        """Apply the effect of `diegod machine set-address` to the member."""
        own = voter(self.host)
        to = MemberAddress(
            member_id=self.name, address=own.api_address, raft_address=own.raft_address
        )
        self.move = PendingMove(to, seeds, lambda: setattr(self, "move", None))
        self.boot_at(self.host)
