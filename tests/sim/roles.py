"""Assembles the roles from the product's classes, and runs them on simulated machines.

Each role can start a new process from its disk any number of times. `raftbbs.assembly` builds a
member, as in production. A brain mirrors `diegod.node.roles.brain`, and a cell mirrors
`diegod.node.roles.cell`.
"""

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from diegod.cellruntime.agent import Agent
from diegod.cellruntime.bbs_link.ping import CellPingService
from diegod.cellruntime.checks.command import make_command_check
from diegod.cellruntime.parts import AgentHost, CellParts
from diegod.cellruntime.volumes.backups.refills import RestoreBackup, VolumeRefills
from diegod.cellruntime.volumes.drivers import VolumeDrivers
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.config.schema import BbsSettings
from diegod.contracts.backend import Owner
from diegod.node.cell_parts.volumes import VolumesOfBbs
from diegod.raftbbs import assembly
from diegod.raftbbs.assembly import MemberParts, Outside, assemble
from diegod.raftbbs.controllers.databases.work import EngineSupply
from diegod.raftbbs.driver import LoopDriver
from diegod.raftbbs.loops import until_one_fails
from diegod.raftbbs.member import Member
from diegod.raftbbs.monitor.probes import MemberHost
from diegod.raftbbs.raft.api import Fatal, LogLimits, Replaced, Timing
from diegod.raftbbs.raft.engine import Engine
from diegod.raftbbs.raft.snapshot import Background, inline
from diegod.raftbbs.replica import HISTORY_CHANGES, AppliedEntry, Replica
from diegod.raftbbs.services import ServiceOptions
from diegod.raftbbs.store import identity as birth_record
from diegod.raftbbs.store import verification
from diegod.raftbbs.store.counters import Counters, write_counters
from diegod.raftbbs.store.environment import Environment, StoreFailed, WriteTransaction
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.raftbbs.tick import Inbox, Ticking, TickResult
from diegod.rpc.client import ClusterClient
from diegod.rpc.ring import RingClient
from diegod.scheduler.brain import Brain
from diegod.scheduler.config import BrainConfig
from diegod.scheduler.core.auction.filters import BUILTIN
from diegod.scheduler.strategies.spread import Spread
from diegod.security.identity import Principal, Role
from diegod.v1.record_pb2 import Cell, Resources
from diegod.world.ids import SeededIds
from tests.sim.recording_client import RecordingClient
from tests.sim.scenarios.builds import SimBuilds
from tests.sim.scenarios.host_paths import SimHostPaths
from tests.sim.topology import CellPlan
from tests.sim.world.containers import CellHost, SimBackend
from tests.sim.world.dialer import SimDialer
from tests.sim.world.disk import CellDisk, DiskDirectories, DiskRecords
from tests.sim.world.host import Killed, Machine, Process
from tests.sim.world.volumes import SimVolumeDriver, run_inline

if TYPE_CHECKING:
    from tests.sim.ring import Ring
    from tests.sim.simulation import SimulatedSystem

CLUSTER = "sim"
MAP_SIZE = 64 << 20
_FREE_DISK_BYTES = 1 << 40
LEASE_TTL_S = 10.0
#: Three times slower than in production, because heartbeats would otherwise take half the run time.
SLOW = Timing(heartbeat_s=0.3, election_min_s=1.0, election_max_s=2.0)
#: With these limits, a member that was down for a while needs a snapshot of several chunks.
SMALL = LogLimits(log_kept_entries=20, log_cut_entries=8, snapshot_chunk_bytes=32 << 10)


@dataclass(frozen=True)
class Build:
    """The classes and settings of a member, from the product or from a mutant."""

    engine_class: type[Engine] = Engine
    replica_class: type[Replica] = Replica
    ticking_class: type[Ticking] = Ticking
    timing: Timing = SLOW
    limits: LogLimits = SMALL
    history_changes: int = HISTORY_CHANGES
    lease_ttl_s: float = LEASE_TTL_S


class ObservedTicking:
    """Wraps each tick with hooks that can inspect its result or crash the member."""

    before: Callable[[], None]
    after: Callable[[TickResult], None]
    died: Callable[[], None]
    replaced: Callable[[], None]
    failed: Callable[[StoreFailed | Fatal], None]

    def __init__(self, ticking: Ticking) -> None:
        self._ticking = ticking
        self.next_deadline = ticking.next_deadline
        self.release_early = ticking.release_early

    def tick(self, inbox: Inbox, monotonic_s: float, wall_s: float) -> TickResult:
        try:
            self.before()
            result = self._ticking.tick(inbox, monotonic_s, wall_s)
            self.after(result)
        except Killed:
            self.died()
            raise
        except Replaced:
            self.replaced()
            raise Killed from None
        except (StoreFailed, Fatal) as error:
            self.failed(error)
            raise Killed from None
        return result


class SimRole:
    """A role that runs as one process at a time on one machine."""

    def __init__(self, ring: "SimulatedSystem", name: str) -> None:
        self.ring = ring
        self.name = name
        offset_s = ring.chance("clocks").uniform(1000, 5000)
        self.machine = Machine(name, ring.loop, offset_s, wall_error_s=ring.begins_s)
        self.process: Process | None = None
        self.lives = 0
        self.may_live = True

    @property
    def is_up(self) -> bool:
        return self.process is not None

    @property
    def is_paused(self) -> bool:
        return self.process is not None and self.process.is_paused

    def start(self) -> None:
        """Start a new process, unless one is running."""
        if self.process is None and self.may_live:
            self.lives += 1
            process = Process(self.name, self.machine, self.ring.loop, self.ring.process_ended)
            self.process = process
            self.ring.processes.append(process)
            self.ring.note(f"start {self.name}")
            process.run(lambda: self.begin(process))

    def begin(self, process: Process) -> None:
        """Assemble and run the role. This is called in the new process's context."""
        raise NotImplementedError

    def kill(self, silently: bool = False) -> None:
        process, self.process = self.process, None
        if process is not None:
            self.ring.note(f"kill {self.name}")
            process.kill()
            self.ring.network.process_died(process, silently)

    def ids(self) -> SeededIds:
        return SeededIds(f"{self.ring.seed} {self.name} {self.lives}")

    def dialer(self, process: Process, role: Role) -> SimDialer:
        return SimDialer(self.ring.network, process, Principal(CLUSTER, role, self.name))

    def client(self, process: Process, role: Role) -> ClusterClient:
        addresses = [voter.api_address for voter in self.ring.voters]
        turn = self.ring.chance("addresses").randrange(len(addresses))
        return ClusterClient(
            self.dialer(process, role),
            addresses[turn:] + addresses[:turn],
            self.machine,
            self.ids(),
        )


def voter(member_id: str) -> Voter:
    return Voter(member_id, f"{member_id}:8889", f"{member_id}:8892")


class SimMember(SimRole):
    def __init__(self, ring: "SimulatedSystem", name: str, folder: Path, build: Build) -> None:
        super().__init__(ring, name)
        self.build = build
        self.folder = folder
        self.environment: Environment | None = None
        self.log: Engine | None = None
        self.member: Member | None = None
        self.tables: Tables | None = None
        #: The number of commits (or ticks) until this process crashes. 0 disables the crash.
        self.dies_before_commit = 0
        self.dies_after_commit = 0
        self.dies_soon = False  # crash in the next tick
        self.isolate_domains: bool | None = None
        self.engines = EngineSupply()
        birth = StoreIdentity("sim-cluster", CLUSTER, name, f"store-{name}", tuple(ring.voters))
        birth_record.create(folder, birth, durable=False)
        with closing(Environment.open(folder, durable=False, map_size=MAP_SIZE)) as environment:
            tables = Tables.open(environment)
            with environment.begin_write() as transaction:
                write_counters(tables, transaction, Counters(cluster_format=ring.first_format))

    @property
    def leads(self) -> bool:
        return self.is_up and self.member is not None and self.member.leadership.leads

    def begin(self, process: Process) -> None:
        try:
            self._assemble(process)
        except Killed:
            self._died()
        except Fatal as error:
            self.ring.complain(f"{self.name} can't start: {error}")
            self.may_live = False
            self._died()

    def _assemble(self, process: Process) -> None:
        self.ring.history.restarted(self.name)
        environment, birth = birth_record.load(
            self.folder, member_id=self.name, durable=False, map_size=MAP_SIZE
        )
        environment.before_commit = self._before_commit
        # The real host's free disk space must not affect the simulation.
        environment.free_disk_bytes = lambda: _FREE_DISK_BYTES  # type: ignore[method-assign]
        self.environment = environment
        self.verify_store()
        build = self.build
        outside = Outside(
            self.machine,
            self.ids(),
            self.dialer(process, Role.BBS),
            lambda ticking: self.driver(self._observed(ticking)),
            self.background(process),
            self.member_host(),
        )
        assembled = assemble(
            environment,
            birth,
            BbsSettings(lease_ttl_s=build.lease_ttl_s, history_changes=build.history_changes),
            outside,
            timing=build.timing,
            limits=build.limits,
            parts=MemberParts(build.engine_class, self._replica, build.ticking_class),
            options=ServiceOptions(isolate_domains=self.isolate_domains, engines=self.engines),
        )
        self.log, self.tables, self.member = assembled.log, assembled.tables, assembled.member
        self.member.refuse = self._refused(self.member.refuse)
        self.serve(process, assembled)

    def verify_store(self) -> None:
        """Run the checks with which a real member rejects a damaged store at its start."""
        assert self.environment is not None
        try:
            verification.verify(self.environment)
        except verification.RowsDamaged as error:
            self.ring.complain(f"{self.name} would reject its store: {error}")

    def member_host(self) -> MemberHost:
        return MemberHost()

    def serve(self, process: Process, assembled: assembly.BbsMember) -> None:
        own = voter(self.name)
        self.ring.network.listen(own.api_address, process, assembled.api)
        self.ring.network.listen(own.raft_address, process, assembled.raft)
        process.main(until_one_fails(*assembled.loops()))

    def _replica(self, tables: Tables, history_changes: int) -> Replica:
        """Create a replica that records every applied entry in the history."""
        replica = self.build.replica_class(tables, history_changes)
        apply_entry, history = replica.apply_entry, self.ring.history

        def applied(transaction: WriteTransaction, index: int, payload: bytes) -> AppliedEntry:
            entry = apply_entry(transaction, index, payload)
            is_new = index not in history.payloads
            history.applied(self.name, index, payload, entry)
            if is_new and history.judge_state is not None:
                history.judge_state(payload, entry, StateView(tables, transaction))
            state = StateView(tables, transaction).counters()
            history.hashed(self.name, index, state.state_hash)
            history.cluster_format = max(history.cluster_format, state.cluster_format)
            return entry

        replica.apply_entry = applied  # type: ignore[method-assign]
        return replica

    def _observed(self, ticking: Ticking) -> ObservedTicking:
        observed = ObservedTicking(ticking)
        observed.before, observed.after, observed.died = self._before, self._after, self._died
        observed.replaced, observed.failed = self._replaced, self.failed
        return observed

    def driver(self, ticking: Any) -> Any:
        """Return the driver that runs the member's ticks, which take no simulated time."""
        return LoopDriver(ticking, self.machine)

    def background(self, process: Process) -> Background:
        """Return the runner for background jobs, which take no simulated time."""
        return inline

    def failed(self, error: StoreFailed | Fatal) -> None:
        """Raise a store or log failure, because this class injects none."""
        raise error

    def kill(self, silently: bool = False) -> None:
        environment, self.environment, self.member = self.environment, None, None
        log, self.log = self.log, None
        self.tables = None
        self.dies_before_commit = self.dies_after_commit = 0
        self.dies_soon = False
        super().kill(silently)
        if log is not None:
            log.close()
        if environment is not None:
            environment.close()

    def state(self) -> StateView:
        """Return the member's current state on disk. The caller must end the transaction soon."""
        assert self.environment is not None
        assert self.tables is not None
        return StateView(self.tables, self.environment.begin_read())

    def _refused(self, end: Callable[[str, str], None]) -> Callable[[str, str], None]:
        def refuse(peer: str, reason: str) -> None:
            self.ring.complain(f"{self.name} refused a frame of {peer}: {reason}")
            end(peer, reason)

        return refuse

    def _before(self) -> None:
        self.ring.counts["ticks"] += 1
        if self.dies_soon:
            raise Killed

    def _before_commit(self) -> None:
        if self.dies_before_commit:
            self.dies_before_commit -= 1
            if self.dies_before_commit == 0:
                self.ring.faults["member crash, open tick lost"] += 1
                raise Killed

    def _after(self, result: TickResult) -> None:
        history = self.ring.history
        history.committed(self.name)
        history.leads(self.name, result.leadership)
        if self.dies_after_commit and (result.frames or result.outcomes):
            self.dies_after_commit -= 1
            if self.dies_after_commit == 0:
                self.ring.faults["member crash, tick unsent"] += 1
                raise Killed

    def _died(self) -> None:
        """Kill the member during its own tick, and close its store shortly afterwards."""
        process = self.process
        if process is not None:
            process.kill()
            self.ring.network.at(0.0, self._close_after_death)

    def _replaced(self) -> None:
        """Restart the member after a snapshot has replaced its store, as its supervisor would."""
        self.ring.counts["snapshots"] += 1
        self.ring.note(f"{self.name} took over the state of another")
        self._died()

    def _close_after_death(self) -> None:
        self.kill()
        self.ring.revive_later(self)


class SimBrain(SimRole):
    ring: "Ring"
    brain: Brain | None = None

    def begin(self, process: Process) -> None:
        rows = self.ring.history.rows
        bbs = RecordingClient(
            self.client(process, Role.BRAIN), self.ring.availability.sent, lambda: rows.at_s
        )
        config = BrainConfig(
            self.name,
            {"spread": Spread()},
            dict(BUILTIN),
            "spread",
            rebalance_moves_max=self.ring.rebalance_moves_max,
        )
        self.brain = Brain(
            bbs, self.machine, self.ids(), config, sender=self.ring.callback_receiver
        )
        process.main(self.brain.run())

    @property
    def is_active(self) -> bool:
        return self.is_up and self.brain is not None and self.brain.status().active


class SimCell(SimRole):
    """A machine with containers, and the agent on it."""

    ring: "Ring"
    joins_network = True

    def __init__(self, ring: "Ring", plan: CellPlan) -> None:
        super().__init__(ring, plan.name)
        self.plan = plan
        self.owner = Owner("sim-cluster", plan.name)
        self.agent: Agent | None = None
        self.hosts: list[CellHost] = []
        self.backend_name = ""  # a scenario sets this to let workloads choose a backend
        self.volumes_directory: Path | None = None  # a scenario sets this to enable volumes
        self.restore_backup: RestoreBackup | None = None  # a scenario sets this to enable refills
        self.boot()

    @property
    def host(self) -> CellHost:
        return self.hosts[-1]

    def boot(self) -> None:
        """Boot the machine with an empty disk and no containers."""
        number = len(self.hosts)
        self.os = Process(f"{self.name}-os", self.machine, self.ring.loop, self.ring.process_ended)
        self.ring.processes.append(self.os)
        self.disk = CellDisk()
        self.builds = SimBuilds()
        self.hosts.append(
            CellHost(
                f"{self.ring.seed} {self.name} {number}",
                self.os,
                self.ring.faults_end_s,
                lambda handle: self.ring.starts.started(self, handle),
                self._on_stop,
                lambda handle: self.ring.on_starting(self, handle),
                self.ring.elections,
            )
        )

    def lose_machine(self) -> None:
        """Destroy the agent, the containers and the disk, without notifying any peer."""
        self.hosts[-1].is_lost = True
        self.kill(silently=True)
        self.os.kill()
        self.boot()

    def begin(self, process: Process) -> None:
        client = self.client(process, Role.CELL)
        bbs = RingClient(client)
        cell = Cell(
            cell_id=self.name,
            zone=self.plan.zone,
            address=f"{self.name}:1801",
            capacity=Resources(
                memory_mb=self.plan.memory_mb, disk_mb=100_000, containers=self.plan.containers
            ),
            optional_placement_tags=self.plan.tags,
            backend="fake",
            machine_id=f"boot-{len(self.hosts)}",
        )
        self.describe(cell)
        ping = CellPingService(cell, self.machine)
        self.ring.network.listen(cell.address, process, ping.handlers())
        checks = {"command": make_command_check}
        records = VolumesOfBbs(client, bbs, lambda: self.agent.status().incarnation)
        volumes = self._volumes(records)
        self.agent = Agent(
            cell,
            bbs,
            {self.backend_name: self.backend()},
            AgentHost(
                owner=self.owner,
                checks=checks,
                records=DiskRecords(self.disk, self.ring.chance("disks")),
                clock=self.machine,
                ids=self.ids(),
                directories=DiskDirectories(self.disk),
                host_ports=range(20_000, 20_100),
            ),
            CellParts(
                volumes=volumes,
                host_paths=SimHostPaths(),
                sockets=self.ring.sockets,
                builds=self.builds,
            ),
        )
        self.extend_agent(process, volumes, records)
        process.main(self.agent.run())
        if self.restore_backup is not None:
            users, restore = self.agent.directory_users, self.restore_backup
            refills = VolumeRefills(self.name, volumes, records, users, restore, run_inline)
            process.main(refills.keep())
        if self.joins_network:
            self.ring.cluster_network.start(self, process, bbs)

    def describe(self, cell: Cell) -> None:
        """A subclass changes the cell's row here."""

    def backend(self) -> SimBackend:
        return SimBackend(self.owner, self.host)

    def extend_agent(
        self, process: Process, volumes: CellVolumes | None, records: VolumesOfBbs
    ) -> None:
        """A subclass adds its parts here, before the agent runs."""

    def _on_stop(self, handle: str) -> None:
        self.ring.availability.stopped(self, handle)
        self.ring.sockets.stopped(self.name, handle)

    def _volumes(self, records: VolumesOfBbs) -> CellVolumes | None:
        if self.volumes_directory is None:
            return None
        drivers = VolumeDrivers(SimVolumeDriver(self.volumes_directory))
        return CellVolumes(
            self.volumes_directory, records, self.ids(), run_inline, drivers, self.name
        )
