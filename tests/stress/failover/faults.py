"""The faults. Each one verifies its own effect, and registers its repair in `scene.repairs`."""

import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from enum import Enum, auto
from random import Random
from typing import NamedTuple

from diegod.models.replication.directories import replica_on
from diegod.models.replication.timing import WRITE_LEASE_S
from diegod.v1.record_pb2 import Volume
from tests.packages import members
from tests.packages.machines import half_dead
from tests.packages.machines.disks import DATA
from tests.packages.machines.host import SystemdHost
from tests.stress.failover.cluster import DatabaseCluster
from tests.stress.failover.databases import DATABASES
from tests.stress.failover.transfers import partial_transfer, received_bytes

#: After this time, the fence would have stopped a database whose lease was not renewed.
_PAST_LEASE_S = WRITE_LEASE_S + 5
_SIGNAL_AGENT = "systemctl kill --kill-whom=main diegod-cell --signal"
_AGENT_PID = "systemctl show --value -p MainPID diegod-cell"
_POOL, _COPY = f"{DATA}/cell/volumes/.pool", f"{DATA}/copy"
_OVERRIDES = "/run/systemd/system/diegod-cell.service.d"


class Outcome(Enum):
    FAILOVER = auto()
    LOSSLESS_FAILOVER = auto()
    MOVE = auto()  # the databases continue on another machine, without a loss
    RESTART = auto()  # either a failover, or a restart on the same machine without a loss
    UNINTERRUPTED = auto()


@dataclass
class Scene:
    """The roles of the machines, which are the same for both volumes."""

    cluster: DatabaseCluster
    random: Random
    primary: SystemdHost
    replica: SystemdHost
    spare: SystemdHost
    repairs: ExitStack = field(default_factory=ExitStack)
    injected_at: float = field(default_factory=time.time)

    def cut_power(self, host: SystemdHost) -> None:
        self.repairs.callback(self.cluster.boot, host)
        self.injected_at = time.time()
        host.cut_power()

    def disconnect(self, host: SystemdHost) -> None:
        self.repairs.callback(self.cluster.site.reconnect, host.name)
        self.injected_at = time.time()
        self.cluster.site.disconnect(host.name)

    def elect(self, host: SystemdHost) -> None:
        operator = self.cluster.operator
        if members.leader(operator) != host.name:
            operator.run(f"diegod bbs transfer {host.name} --request-timeout 30s")
            members.wait_for_leader(operator, host.name)

    def outlast_lease(self) -> None:
        time.sleep(max(0, self.injected_at + _PAST_LEASE_S - time.time()))

    def expect_writes_on_primary(self) -> None:
        """Check that the old primary still accepts writes, so that the fault tests the fence."""
        now = time.time()
        self.cluster.wait_for_writes()
        for database, clients in self.cluster.clients.items():
            is_reached = clients.since(now)[0].machine == self.primary.name
            assert is_reached, f"no client wrote to the old primary of {database.name}"


def power_cut(scene: Scene) -> None:
    scene.cut_power(scene.primary)


def leader_power_cut(scene: Scene) -> None:
    scene.elect(scene.primary)
    power_cut(scene)


def shutdown(scene: Scene) -> None:
    scene.repairs.callback(scene.cluster.boot, scene.primary)
    scene.primary.shut_down()


def partition(scene: Scene) -> None:
    scene.disconnect(scene.primary)
    scene.expect_writes_on_primary()


def leader_partition(scene: Scene) -> None:
    scene.elect(scene.primary)
    partition(scene)


def frozen_agent(scene: Scene) -> None:
    scene.repairs.callback(scene.primary.run, f"{_SIGNAL_AGENT} CONT")
    scene.primary.run(f"{_SIGNAL_AGENT} STOP")
    scene.expect_writes_on_primary()


def killed_agent(scene: Scene) -> None:
    repair = f"rm -r {_OVERRIDES}; systemctl daemon-reload; systemctl start diegod-cell"
    scene.repairs.callback(scene.primary.run, repair)
    scene.primary.run(
        f"mkdir {_OVERRIDES}; cat >{_OVERRIDES}/down.conf; systemctl daemon-reload;"
        f"{_SIGNAL_AGENT} KILL",
        input="[Service]\nRestart=no\n",
    )
    scene.injected_at = time.time()
    scene.expect_writes_on_primary()


def hanging_disk(scene: Scene) -> None:
    """The failover waits, because the replica's last snapshot is older than the allowed loss."""
    with half_dead.hanging_disk(scene.primary):
        scene.cluster.volumes(
            "a failover has started",
            lambda volume: volume.folders[0].replication.HasField("failover"),
        )
        scene.outlast_lease()


def short_power_cut(scene: Scene) -> None:
    """The machine returns before or during the failover."""
    power_cut(scene)
    time.sleep(scene.random.uniform(0, 10))
    scene.cluster.boot(scene.primary)


def short_partition(scene: Scene) -> None:
    """The partition heals at about the time when the leases expire."""
    partition(scene)
    time.sleep(scene.random.uniform(8, WRITE_LEASE_S + 2))
    scene.repairs.close()
    scene.outlast_lease()


def sender_cut(scene: Scene) -> None:
    _cut_during_transfer(scene, scene.primary)


def receiver_cut(scene: Scene) -> None:
    """The spare is cordoned, so the replica must recover from its partial snapshot."""
    _cordon(scene, scene.spare)
    _cut_during_transfer(scene, scene.replica)
    scene.cluster.boot(scene.replica)
    scene.outlast_lease()
    scene.cluster.wait_for_machines()
    scene.cluster.wait_for_replicas()


def _cut_during_transfer(scene: Scene, host: SystemdHost) -> None:
    with partial_transfer(scene.cluster, scene.primary, scene.replica):
        scene.cluster.site.disconnect(host.name)
        time.sleep(0.2)
        is_interrupted = bool(received_bytes(scene.replica))
        scene.cut_power(host)
    assert is_interrupted, "the transfer finished before the cut"


def full_replica(scene: Scene) -> None:
    """The disk is filled before the pool, so that the pool cannot grow."""

    def is_reported(volume: Volume) -> bool:
        replica = replica_on(volume.folders[0], scene.replica.name)
        return replica is not None and bool(replica.problem)

    _cordon(scene, scene.spare)
    pool = scene.replica.run("findmnt --first-only -n -t btrfs -o TARGET").stdout.strip()
    assert pool.startswith(DATA), pool
    scene.repairs.callback(scene.replica.run, f"rm -f {DATA}/filler.* {pool}/filler.*")
    # The second pass uses the space that the cell's disk cleanup has freed meanwhile.
    scene.replica.run(
        f"n=0; for directory in {DATA} {pool} {DATA} {pool}; do for size in 256M 16M 1M 64K; do "
        "while fallocate -l $size $directory/filler.$((n += 1)); do :; done; done; done"
    )
    scene.injected_at = time.time()
    for database in DATABASES:
        scene.cluster.query(database, scene.primary.name, database.bulk_write)
    scene.cluster.volumes("the full replica is reported", is_reported)
    scene.outlast_lease()


def replica_power_cut(scene: Scene) -> None:
    scene.elect(scene.random.choice([scene.primary, scene.spare]))
    _lose_replica(scene)


def leading_replica_power_cut(scene: Scene) -> None:
    """Both sources of the write lease are lost until the BBS has a new leader."""
    scene.elect(scene.replica)
    _lose_replica(scene)


def _lose_replica(scene: Scene) -> None:
    scene.cut_power(scene.replica)
    scene.outlast_lease()
    scene.cluster.wait_for_replicas(not_on=scene.replica.name)


def agent_restart(scene: Scene) -> None:
    before = scene.primary.run(_AGENT_PID).stdout
    scene.injected_at = time.time()
    restart = "systemctl restart --no-block diegod-cell"
    scene.primary.run(scene.random.choice([restart, f"{_SIGNAL_AGENT} KILL"]))
    scene.outlast_lease()
    assert scene.primary.run(_AGENT_PID).stdout not in (before, "0\n"), "no new agent is running"


def no_quorum(scene: Scene) -> None:
    for host in scene.random.sample([scene.primary, scene.replica, scene.spare], 2):
        scene.repairs.callback(host.run, "systemctl start --no-block diegod-control")
        host.run("systemctl stop diegod-control")
    scene.injected_at = time.time()
    write = scene.cluster.operator.run("diegod secret set probe KEY=-", input="1", check=False)
    assert write.returncode, "the BBS accepted a write"
    scene.outlast_lease()


def agent_restart_without_quorum(scene: Scene) -> None:
    no_quorum(scene)
    agent_restart(scene)


def rolled_back_primary(scene: Scene) -> None:
    """The machine returns after the failover, with the pool and the store of an earlier time."""
    _copy_disk(scene, scene.primary)
    scene.repairs.callback(scene.cluster.boot, scene.primary)
    scene.injected_at = time.time()
    scene.primary.run("systemctl disable diegod-control diegod-cell")
    scene.primary.shut_down()
    scene.cluster.wait_for_writes(not_on=scene.primary.name)
    _start_from_copy(scene, scene.primary)


def rolled_back_replica(scene: Scene) -> None:
    """The spare is cordoned, so the replica must continue from its old snapshot."""
    _cordon(scene, scene.spare)
    scene.elect(scene.spare)
    _copy_disk(scene, scene.replica)
    scene.replica.run("systemctl disable diegod-control diegod-cell; sync")
    scene.cut_power(scene.replica)
    _start_from_copy(scene, scene.replica)
    scene.outlast_lease()
    scene.cluster.wait_for_machines()
    scene.cluster.wait_for_replicas()


def _copy_disk(scene: Scene, host: SystemdHost) -> None:
    """Copy the pool and the member's store, freezing each to get a consistent copy."""
    member = "systemctl kill diegod-control --signal"
    host.run(
        f"{member} STOP; cp -a {DATA}/store {_COPY}.store; {member} CONT;"
        f"fsfreeze -f {_POOL}; cp --sparse=always {_POOL}.img {_COPY}.img;"
        f"fsfreeze -u {_POOL}; sync"
    )
    time.sleep(_PAST_LEASE_S)


def _start_from_copy(scene: Scene, host: SystemdHost) -> None:
    scene.cluster.boot(host)
    scene.cluster.site.hosts[host.name].run(
        f"rm -r {DATA}/store {_POOL}.img; mv {_COPY}.store {DATA}/store;"
        f"mv {_COPY}.img {_POOL}.img; systemctl enable --now --no-block diegod-control diegod-cell"
    )
    scene.repairs.callback(_replace_member, scene, host.name)


def _replace_member(scene: Scene, name: str) -> None:
    """Replace the member's store, which the others reject if they have seen a later start of it."""
    scene.cluster.wait_for_machines()
    scene.cluster.site.hosts[name].run(
        f"systemctl stop diegod-control; rm -r {DATA}/store;"
        f"diegod bbs join {scene.spare.address}:8889 --replace; systemctl start diegod-control"
    )
    members.wait_for_voters(scene.cluster.operator, 3)


def cordoned_replica(scene: Scene) -> None:
    """The promoted replica cannot run the databases, so the volumes must move on."""
    operator = scene.cluster.operator
    _cordon(scene, scene.spare)
    _cordon(scene, scene.replica)
    members.wait_for_alarm(operator, "could not fail over now")
    power_cut(scene)
    scene.cluster.volumes(
        "the replica is promoted", lambda volume: volume.folders[0].cell_id == scene.replica.name
    )
    operator.run(f"diegod cell uncordon {scene.spare.name}")


def drain(scene: Scene) -> None:
    operator, name = scene.cluster.operator, scene.primary.name
    scene.repairs.callback(operator.run, f"diegod cell uncordon {name}")
    operator.run(f"diegod cell drain {name} --deadline 180s")


def move(scene: Scene) -> None:
    target = scene.random.choice([scene.replica, scene.spare])
    for database in DATABASES:
        scene.cluster.operator.run(f"diegod volume move {database.name} {target.name} --yes")


def _cordon(scene: Scene, host: SystemdHost) -> None:
    operator = scene.cluster.operator
    scene.repairs.callback(operator.run, f"diegod cell uncordon {host.name} --request-timeout 60s")
    operator.run(f"diegod cell cordon {host.name}")


class Fault(NamedTuple):
    inject: Callable[[Scene], None]
    outcome: Outcome
    weight: int = 1


FAULTS = {
    each.inject.__name__: each
    for each in (
        Fault(power_cut, Outcome.FAILOVER, 3),
        Fault(leader_power_cut, Outcome.FAILOVER),
        Fault(partition, Outcome.FAILOVER, 3),
        Fault(leader_partition, Outcome.FAILOVER),
        Fault(frozen_agent, Outcome.FAILOVER, 2),
        Fault(killed_agent, Outcome.FAILOVER, 2),
        Fault(hanging_disk, Outcome.RESTART),
        Fault(sender_cut, Outcome.FAILOVER, 2),
        Fault(rolled_back_primary, Outcome.FAILOVER),
        Fault(cordoned_replica, Outcome.FAILOVER),
        Fault(rolled_back_replica, Outcome.UNINTERRUPTED),
        Fault(shutdown, Outcome.LOSSLESS_FAILOVER),
        Fault(short_power_cut, Outcome.RESTART),
        Fault(short_partition, Outcome.RESTART),
        Fault(drain, Outcome.MOVE),
        Fault(move, Outcome.MOVE),
        Fault(receiver_cut, Outcome.UNINTERRUPTED),
        Fault(full_replica, Outcome.UNINTERRUPTED),
        Fault(replica_power_cut, Outcome.UNINTERRUPTED),
        Fault(leading_replica_power_cut, Outcome.UNINTERRUPTED),
        Fault(agent_restart, Outcome.UNINTERRUPTED),
        Fault(no_quorum, Outcome.UNINTERRUPTED),
        Fault(agent_restart_without_quorum, Outcome.UNINTERRUPTED),
    )
}


def shuffled_faults(random: Random, count: int) -> list[str]:
    """Shuffle the faults in rounds, in which each kind occurs as often as its weight specifies."""
    names = [name for name, fault in FAULTS.items() for _ in range(fault.weight)]
    rounds = (random.sample(names, len(names)) for _ in range(count // len(names) + 1))
    return [name for each in rounds for name in each][:count]
