"""The base of every simulation: virtual time, a network, processes on machines, and a trace.

The seed determines the history. `Ring` adds all roles, and `Bbs` adds only members and their
clients. The roles, the faults and the invariants are defined in other modules.
"""

import asyncio
import gc
import hashlib
import logging
import random
import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

import structlog

from diegod.models.cluster.oldest_release import OLDEST_FORMAT
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.rpc.client import ClusterClient
from diegod.rpc.dialer import Dialer
from diegod.security.identity import Principal, Role
from diegod.world.ids import SeededIds
from tests.sim.checks.time_check import TimeCheck
from tests.sim.history import History
from tests.sim.roles import CLUSTER, SimRole
from tests.sim.world.dialer import SimDialer
from tests.sim.world.host import EPOCH_S, Machine, Process
from tests.sim.world.loop import TimeStandsStillError, VirtualLoop
from tests.sim.world.network import Network

if TYPE_CHECKING:
    from diegod.raftbbs.store.identity import Voter

FAST_DISK = Path("/dev/shm")
_VIOLATIONS_MAX = 10


@dataclass
class Report:
    """The result of one seed."""

    seed: str
    violations: list[str]
    digest: str
    faults: Counter[str]
    counts: Counter[str]
    simulated_s: float = 0.0
    converged_after_s: float = 0.0
    notes: list[str] = field(default_factory=list)


class SimulatedSystem:
    """One simulation run, which provides time, randomness and a network to its components."""

    #: When the faults end, in seconds since the start. The scenario sets it.
    faults_end_s = 0.0
    #: The wall-clock start time, in seconds after `host.EPOCH_S`.
    begins_s = 0.0
    history: History
    processes: list[Process]

    def __init__(self, seed: int | str, loop: VirtualLoop, verbose: bool) -> None:
        self.seed = str(seed)
        self.loop = loop
        self.violations: list[str] = []
        self.notes: list[str] = []
        self.faults: Counter[str] = Counter()
        self.counts: Counter[str] = Counter()
        self.processes = []
        self.roles: list[SimRole] = []
        self.voters: list[Voter] = []
        self.clients: dict[str, Process] = {}
        self.round = 0
        """Incremented when all faults are healed, so faults of earlier rounds need no healing."""
        self._verbose = verbose
        self._chances: dict[str, random.Random] = {}
        self.first_format = self.chance("format").choice((OLDEST_FORMAT, CLUSTER_FORMAT))
        """Half of the seeds start like a cluster that was upgraded, and must raise the format."""
        self.trace = hashlib.blake2b(digest_size=16)
        self.network = Network(loop, self.chance("network"), self.trace)
        self.time = TimeCheck(self)
        self._odd_until_s = float("-inf")

    # Services for the simulation's components.

    def chance(self, concern: str) -> random.Random:
        """Return a random generator for one purpose, so that its draws do not affect others."""
        if concern not in self._chances:
            self._chances[concern] = random.Random(f"{self.seed} {concern}")
        return self._chances[concern]

    def note(self, what: str) -> None:
        self.network.note(what)
        if self._verbose:
            self.notes.append(f"{self.loop.time():9.4f} {what}")

    def complain(self, what: str) -> None:
        if any(said.endswith(f" s: {what}") for said in self.violations):
            return  # already reported
        self.violations.append(f"at {self.loop.time():.3f} s: {what}")
        self.note(f"VIOLATION: {what}")
        if len(self.violations) >= _VIOLATIONS_MAX:
            self.loop.stop()

    def machine_names(self) -> list[str]:
        return [role.name for role in self.roles]

    def right_time_s(self) -> float:
        """Return the time that a correct wall clock would show."""
        return EPOCH_S + self.begins_s + self.loop.time()

    def clocks_right_for_s(self) -> float:
        if any(role.machine.odd_s for role in self.roles):
            return 0.0
        return self.loop.time() - self._odd_until_s

    def set_clock(self, machine: Machine, odd_s: float) -> None:
        """Set a lasting offset on a machine's wall clock."""
        self._odd_until_s = self.loop.time()
        machine.odd_s = odd_s

    def pass_unseen(self, seconds: float) -> None:
        """Advance only the wall clocks, to simulate a period in which nothing runs."""
        self.begins_s += seconds
        for role in self.roles:
            role.machine.wall_error_s += seconds

    def revive_later(self, role: SimRole, seconds: float | None = None) -> None:
        if seconds is None:
            # A supervisor restarts a role at once, so a longer delay ends with the other faults.
            seconds = self.chance("revivals").uniform(0.2, 1.0 if self.round else 5.0)
        self.network.at(seconds, role.start)

    def process_ended(self, process: Process, error: BaseException | None) -> None:
        """Report the exit of a role's process as a violation, and restart the role."""
        self.complain(f"{process.name} ended: {error!r}")
        for role in self.roles:
            if role.process is process:
                role.kill()
                self.revive_later(role, 1.0)

    def client(self, name: str, machine: Machine, role: Role = Role.USER) -> ClusterClient:
        """Create a client in its own process."""
        process = Process(name, machine, self.loop, self.process_ended)
        self.processes.append(process)
        self.clients[name] = process
        dialer = self.dialer(process, Principal(CLUSTER, role, name))
        addresses = [each.api_address for each in self.voters]
        turn = self.chance("addresses").randrange(len(addresses))
        addresses = addresses[turn:] + addresses[:turn]
        return ClusterClient(dialer, addresses, machine, SeededIds(f"{self.seed} {name}"))

    def dialer(self, process: Process, principal: Principal) -> Dialer:
        return SimDialer(self.network, process, principal)

    async def until(self, done: Callable[[], bool], seconds: float, step_s: float = 0.001) -> bool:
        """Wait for a condition, and return whether it held before the timeout."""
        end = self.loop.time() + seconds
        while not done() and self.loop.time() < end:
            await asyncio.sleep(step_s)
        return done()

    def close(self) -> None:
        for role in self.roles:
            role.kill()
        for process in self.processes:
            process.bury()

    def report(self, converged_after_s: float) -> Report:
        self.counts["turns"] = self.loop.turns
        self.trace.update(repr((self.violations, sorted(self.counts.items()))).encode())
        return Report(
            self.seed,
            self.violations,
            self.trace.hexdigest(),
            self.faults,
            self.counts,
            self.loop.time(),
            converged_after_s,
            self.notes,
        )


def told(stage: SimulatedSystem, story: Any) -> Report:
    """Run a scenario coroutine, and return its report even if it fails."""
    loop = stage.loop
    loop.set_exception_handler(lambda _, context: stage.complain(str(context)))
    try:
        return stage.report(_run(stage, story))
    finally:
        loop.abandon()
        stage.close()


def _run(stage: SimulatedSystem, story: Any) -> float:
    try:
        converged_after_s: float = stage.loop.run_until_complete(story)
    except TimeStandsStillError as error:
        stage.complain(f"time stands still {error}")
    except RuntimeError:
        if not stage.violations:  # too many violations stop the loop
            raise
    else:
        return converged_after_s
    return 0.0


@contextmanager
def one_story() -> Iterator[tuple[VirtualLoop, Path]]:
    """Provide an event loop and a directory for one deterministic, isolated run.

    Garbage collection is disabled in the block, because finalizing a generator at an unpredictable
    time would change the history. Unfinished coroutines are collected silently afterwards. The
    caller must drop its references to the simulation before the block ends, or they leak: the next
    run freezes all existing objects, which excludes them from collection.
    """
    loop, was_collecting, logging_before = VirtualLoop(), gc.isenabled(), structlog.get_config()
    folder = tempfile.mkdtemp(dir=FAST_DISK if FAST_DISK.is_dir() else None, prefix="diegod-sim-")
    # The simulation has its own trace, and formatting the roles' logs would double its run time.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    gc.disable()
    gc.freeze()
    asyncio.set_event_loop(loop)
    try:
        yield loop, Path(folder)
    finally:
        gc.collect()
        asyncio.set_event_loop(None)
        loop.close()
        gc.unfreeze()
        structlog.configure(**logging_before)
        if was_collecting:
            gc.enable()
        shutil.rmtree(folder)
