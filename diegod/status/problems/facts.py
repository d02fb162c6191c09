"""The input of the list of problems, and the form in which its rules report one."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from diegod.models.timestamps import seconds
from diegod.v1.app_pb2 import Release
from diegod.v1.cluster_pb2 import Alarm, GetBbsStatusReply, GetNetworkReply, GetStatusReply
from diegod.v1.database_pb2 import Database
from diegod.v1.git_pb2 import GitConnection
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.problem_pb2 import AlertId, ClusterProblem
from diegod.v1.record_pb2 import ActualLrp, App, Cell, DesiredLrp, Task, TaskSchedule, Volume

CRITICAL, WARNING = ClusterProblem.CRITICAL, ClusterProblem.WARNING
CLUSTER = "cluster"
HOST_FAULT = "DiegodHostFault"
#: A restart of a cell or of an instance takes less, so it causes no notification.
RESTART_S = 60.0


class LrpFacts(NamedTuple):
    lrp: DesiredLrp
    rows: Sequence[ActualLrp] = ()
    omitted: int = 0  # the further instances, all of which are `is_untroubled`
    databases: Collection[str] = ()  # the databases of its domain that it is bound to
    waiting: int = 0  # yet more instances, which are `is_waiting` like one of `rows`


@dataclass
class ProblemFacts:
    """Everything that the problems follow from. `status.bbs.known_alarms` is not used."""

    status: GetStatusReply
    alarms: Sequence[tuple[str, Alarm]] = ()  # each with the member that has reported it
    silent_members: Collection[str] = ()
    read_errors: list[str] = field(default_factory=list)
    cells: Sequence[Cell] = ()
    network: GetNetworkReply = field(default_factory=GetNetworkReply)
    ingress: GetIngressReply = field(default_factory=GetIngressReply)
    lrps: Sequence[LrpFacts] = ()
    undesired: Sequence[ActualLrp] = ()  # they run only because their domains are stale
    pending_tasks: Sequence[Task] = ()
    backup_tasks: Sequence[Task] = ()  # the finished tasks that have run restic
    schedules: Sequence[TaskSchedule] = ()  # with their outcomes
    volumes: Sequence[Volume] = ()
    databases: Sequence[Database] = ()
    apps: Sequence[App] = ()
    last_releases: Sequence[Release] = ()  # those that are not their app's current one
    connections: Sequence[GitConnection] = ()


class Candidate(NamedTuple):
    """A problem that is listed after `grace_s`, and notified after `alert_after_s`."""

    problem: ClusterProblem
    grace_s: float = 0.0
    alert_after_s: float = 0.0
    since: float = 0.0  # 0: the facts do not show it


#: When the problems started, by their kinds, subjects and `about`.
ProblemStarts = Mapping[tuple[str, str, str], float]


def cluster_time(bbs: GetBbsStatusReply, wall: float) -> float:
    """`replicated_time` is that of the last write, so it does not advance in an idle cluster."""
    return max(seconds(bbs.replicated_time), wall - bbs.clock_offset_s)


def alert(name: str, about: str) -> list[AlertId]:
    return [AlertId(name=name, about=about)]
