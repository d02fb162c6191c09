"""Creates the API services of a BBS member, and lists their background loops."""

from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any

from diegod.config.schema import BackupSettings, BbsSettings
from diegod.models.network.container_ranges import DEFAULT_CONTAINER_RANGES
from diegod.process.live_value import LiveValue
from diegod.raftbbs.api.auth.credentials import CredentialService
from diegod.raftbbs.api.auth.permissions import Permissions
from diegod.raftbbs.api.auth.sign_in import SignInService
from diegod.raftbbs.api.auth.users import UserService
from diegod.raftbbs.api.cluster.audit import AuditService
from diegod.raftbbs.api.cluster.backup import BackupService
from diegod.raftbbs.api.cluster.cells import CellService
from diegod.raftbbs.api.cluster.certificate_retries import CertificateRetries
from diegod.raftbbs.api.cluster.dashboard_settings import GetIngress
from diegod.raftbbs.api.cluster.ingress import IngressService
from diegod.raftbbs.api.cluster.machines import MachineService
from diegod.raftbbs.api.cluster.members import MemberService
from diegod.raftbbs.api.cluster.network_status import NetworkStatusService
from diegod.raftbbs.api.cluster.node_alarms import NodeAlarmService
from diegod.raftbbs.api.cluster.problems import ProblemService
from diegod.raftbbs.api.cluster.service import ClusterService
from diegod.raftbbs.api.cluster.settings import PluginValueCheck, SettingService
from diegod.raftbbs.api.cluster.settings_rollout import SettingsRollout
from diegod.raftbbs.api.git.connections import GitConnections
from diegod.raftbbs.api.git.guard import DeploymentGuard
from diegod.raftbbs.api.git.service import GitService
from diegod.raftbbs.api.git.task_service import GitTaskService
from diegod.raftbbs.api.history.service import HistoryService
from diegod.raftbbs.api.instance_index import InstanceIndex
from diegod.raftbbs.api.internal.certificates import CertificateService
from diegod.raftbbs.api.internal.isolation_default import IsolationDefaultService
from diegod.raftbbs.api.internal.load import LoadService
from diegod.raftbbs.api.internal.mesh import MeshService
from diegod.raftbbs.api.internal.network_nodes import NetworkNodeService
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.internal.replicated_volumes import ReplicatedVolumeService
from diegod.raftbbs.api.internal.ring import RingService
from diegod.raftbbs.api.internal.route_users import RouteUserService
from diegod.raftbbs.api.internal.routers import RouterService
from diegod.raftbbs.api.internal.saved_files import SavedFilesService
from diegod.raftbbs.api.internal.traffic import TrafficService
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.access_logs import AccessLogRelay
from diegod.raftbbs.api.relays.brain import BrainRelay
from diegod.raftbbs.api.relays.cached_images import CachedImages
from diegod.raftbbs.api.relays.containers import ContainerRelay
from diegod.raftbbs.api.relays.dashboard import DashboardRelay
from diegod.raftbbs.api.relays.disks import DiskService
from diegod.raftbbs.api.relays.logs import LogRelay
from diegod.raftbbs.api.relays.router_streams import RouterStreams
from diegod.raftbbs.api.relays.usage import UsageOfCells
from diegod.raftbbs.api.resources.databases import DatabaseService
from diegod.raftbbs.api.resources.deleted_data import DeletedDataService, keep_expiring
from diegod.raftbbs.api.resources.images import ImageNames
from diegod.raftbbs.api.resources.imported_images import ImportedImageService
from diegod.raftbbs.api.resources.registries import RegistryService
from diegod.raftbbs.api.resources.secrets import SecretService
from diegod.raftbbs.api.resources.unused_images import keep_collecting_images
from diegod.raftbbs.api.resources.volume_backup_lists import VolumeBackupLists
from diegod.raftbbs.api.resources.volume_repositories import VolumeRepositoryService
from diegod.raftbbs.api.resources.volumes import VolumeService
from diegod.raftbbs.api.service_feed.watch import ServiceWatch
from diegod.raftbbs.api.workloads.apps import AppService
from diegod.raftbbs.api.workloads.domains import DomainService
from diegod.raftbbs.api.workloads.lrps import LrpService
from diegod.raftbbs.api.workloads.maintenance import MaintenanceService
from diegod.raftbbs.api.workloads.schedules import TaskScheduleService
from diegod.raftbbs.api.workloads.stories import StoryService
from diegod.raftbbs.api.workloads.tasks import TaskService
from diegod.raftbbs.api.workloads.watch import EventService
from diegod.raftbbs.backup.automatic import Backups
from diegod.raftbbs.backup.local import LocalSnapshots
from diegod.raftbbs.controllers.databases.controller import DatabaseController
from diegod.raftbbs.controllers.databases.performer import Surroundings
from diegod.raftbbs.controllers.databases.service import DatabaseOperations
from diegod.raftbbs.controllers.databases.work import EngineSupply
from diegod.raftbbs.controllers.failing_sites import FailingSiteWatch
from diegod.raftbbs.controllers.git.follower import GitFollower
from diegod.raftbbs.isolation_loops import report_isolation_setting, review_cells
from diegod.raftbbs.member import Member
from diegod.raftbbs.monitor.probes import PROBE, MemberProbes
from diegod.raftbbs.offsite.service import OffsiteBackupService
from diegod.raftbbs.removal import exit_when_removed
from diegod.raftbbs.revocation import refresh_caller_rules
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.rpc.revocation import CallerRules
from diegod.world import Clock, Ids


@dataclass(frozen=True)
class ServiceOptions:
    """The services' settings from outside `BbsSettings`."""

    isolate_domains: bool | None = None
    container_ranges: Sequence[str] = DEFAULT_CONTAINER_RANGES
    live_backup: LiveValue[BackupSettings] | None = None
    check_setting: PluginValueCheck | None = None
    engines: EngineSupply = EngineSupply()  # noqa: RUF009


class MemberServices:
    def __init__(
        self,
        member: Member,
        probes: MemberProbes,
        connected: Callable[[str], bool],
        settings: BbsSettings,
        options: ServiceOptions,
        dialer: Dialer,
        clock: Clock,
        ids: Ids,
    ) -> None:
        self._member, self._dialer, self._clock = member, dialer, clock
        self._settings, self._options = settings, options
        self._permissions = Permissions(MemberHandle(member))
        self._offsite = OffsiteBackupService(MemberHandle(member), settings, dialer, clock, ids)
        self._instances = InstanceIndex()
        self._routers = RouterStreams(MemberHandle(member))
        self._git = GitFollower(GitConnections(MemberHandle(member)), dialer, clock, ids)
        self.caller_rules = CallerRules()
        self.dashboard = DashboardRelay(member)
        api = self._create_handlers(probes, connected, ids)
        around = Surroundings(MemberHandle(member), api, options.engines, dialer, clock, ids)
        self._databases = DatabaseController(around)
        self._unguarded = {**api, **DatabaseOperations(self._databases).handlers()}
        deployments = DeploymentGuard(self._git.connections)
        self.handlers = self._permissions.guarded(deployments.guarded(self._unguarded))

    def loops(self) -> list[Coroutine[Any, Any, None]]:
        member, dialer, clock = self._member, self._dialer, self._clock
        live = self._options.live_backup  # a simulated member has none
        return [
            *([LocalSnapshots(self._settings, member, clock, live).run()] if live else []),
            report_isolation_setting(MemberHandle(member), dialer, self._options.isolate_domains),
            self._instances.keep_current(MemberHandle(member)),
            review_cells(MemberHandle(member)),
            keep_collecting_images(MemberHandle(member), clock.wall),
            keep_expiring(MemberHandle(member), clock),
            exit_when_removed(member, dialer, clock),
            self._offsite.scheduler.run(),
            self._permissions.keep_checking_access(),
            refresh_caller_rules(MemberHandle(member), self.caller_rules),
            Backups(self._settings, member, clock, live).run(),
            FailingSiteWatch(MemberHandle(member), self._routers, clock).keep_checking(),
            self._git.keep_following(self._unguarded),
            self._databases.keep_running(),
        ]

    def _create_handlers(
        self, probes: MemberProbes, connected: Callable[[str], bool], ids: Ids
    ) -> Handlers:
        member, dialer, clock = self._member, self._dialer, self._clock
        old_nodes = OldNodes(member, clock.monotonic)
        traffic = TrafficService(MemberHandle(member), clock.monotonic)
        ingress = IngressService(MemberHandle(member), clock, old_nodes=old_nodes)
        network = NetworkStatusService(MemberHandle(member), clock.monotonic, dialer)
        cluster = ClusterService(MemberHandle(member), connected, dialer, self._instances)
        handle = MemberHandle(member)
        problems = ProblemService(
            handle, dialer, self._instances, cluster, network.get, ingress.get, clock.wall
        )
        return {
            **handlers(
                member,
                dialer,
                connected,
                self._settings.lease_ttl_s,
                clock.wall,
                old_nodes,
                self._options.check_setting,
                self._instances,
                ingress.get,
            ),
            **self.dashboard.handlers(),
            **MachineService(MemberHandle(member), clock.wall, connected, dialer).handlers(),
            **NetworkNodeService(MemberHandle(member), self._options.container_ranges).handlers(),
            **NodeAlarmService(MemberHandle(member), clock.monotonic).handlers(),
            **SettingsRollout(MemberHandle(member), clock.monotonic).handlers(),
            **self._offsite.handlers(),
            PROBE: probes.on_probe,
            **traffic.handlers(),
            **ingress.handlers(),
            **CertificateRetries(MemberHandle(member), ingress.get, clock.wall).handlers(),
            **LoadService(MemberHandle(member), dialer, traffic, ingress).handlers(),
            **self._routers.handlers(),
            **AccessLogRelay(MemberHandle(member), self._routers).handlers(),
            **HistoryService(MemberHandle(member), dialer, self._routers, clock).handlers(),
            **network.handlers(),
            **problems.handlers(),
            **GitService(
                self._git.connections, self._git.polling, self._git.poll_soon, clock, ids
            ).handlers(),
            **GitTaskService(self._git.connections).handlers(),
        }


def handlers(
    member: Member,
    dialer: Dialer,
    connected: Callable[[str], bool],
    ttl_s: float,
    wall: Callable[[], float],
    old_nodes: OldNodes | None = None,
    check_setting: PluginValueCheck | None = None,
    instances: InstanceIndex | None = None,
    get_ingress: GetIngress | None = None,
) -> Handlers:
    """Return the handlers of the services that have no background loop."""
    handle = MemberHandle(member)
    images = ImageNames(handle, dialer)
    old_nodes = old_nodes or OldNodes(member, wall)
    return {
        **images.handlers(),
        **CachedImages(handle, images, dialer).handlers(),
        **DiskService(handle, dialer, wall).handlers(),
        **RegistryService(handle, images).handlers(),
        **ImportedImageService(handle, dialer, wall).handlers(),
        **SecretService(handle).handlers(),
        **DatabaseService(handle, wall).handlers(),
        **UserService(handle).handlers(),
        **CredentialService(handle, wall).handlers(),
        **SignInService(handle, wall).handlers(),
        **SettingService(handle, check_setting, get_ingress).handlers(),
        **AuditService(handle).handlers(),
        **AppService(handle).handlers(),
        **TaskService(handle, images).handlers(),
        **TaskScheduleService(handle, images).handlers(),
        **DomainService(handle, instances).handlers(),
        **IsolationDefaultService(handle).handlers(),
        **VolumeService(handle, dialer, wall).handlers(),
        **DeletedDataService(handle).handlers(),
        **ReplicatedVolumeService(handle, wall).handlers(),
        **SavedFilesService(handle).handlers(),
        **VolumeRepositoryService(handle, wall).handlers(),
        **VolumeBackupLists(handle, dialer).handlers(),
        **LrpService(handle, images, instances).handlers(),
        **CellService(handle, instances).handlers(),
        **EventService(handle).handlers(),
        **StoryService(handle).handlers(),
        **RingService(handle, ttl_s, old_nodes, dialer, connected, wall).handlers(),
        **ServiceWatch(handle, old_nodes).handlers(),
        **CertificateService(handle).handlers(),
        **RouteUserService(handle).handlers(),
        **MaintenanceService(handle).handlers(),
        **MeshService(handle).handlers(),
        **RouterService(handle, old_nodes).handlers(),
        **ClusterService(handle, connected, dialer, instances).handlers(),
        **MemberService(handle, connected).handlers(),
        **BackupService(handle).handlers(),
        **LogRelay(handle, dialer).handlers(),
        **ContainerRelay(handle, dialer, wall).handlers(),
        **UsageOfCells(handle, dialer).handlers(),
        **BrainRelay(handle, dialer).handlers(),
    }
