"""The methods of `diegod.internal.v1`, which the roles call on one another."""

from diegod.internal.v1 import (
    backup_member_pb2,
    blob_pb2,
    cell_disk_pb2,
    command_pb2,
    dashboard_pb2,
    database_status_pb2,
    member_probe_pb2,
    node_history_pb2,
    raft_pb2,
    ring_pb2,
    saved_files_pb2,
    volume_backup_pb2,
    volume_copy_pb2,
    volume_replication_pb2,
)
from diegod.rpc.methods.declaration import (
    BULK_BYTES_MAX,
    DASHBOARDS,
    MEMBERS,
    MIB,
    ROLES,
    ROUTERS,
    Method,
)
from diegod.v1 import (
    backup_pb2,
    disk_pb2,
    imported_image_pb2,
    volume_pb2,
)


class VolumeRepositoryApi:
    OPEN = Method(
        "diegod.internal.v1.VolumeRepositoryService/Open",
        volume_backup_pb2.OpenVolumeRepositoryRequest, volume_backup_pb2.OpenVolumeRepositoryReply,
        frozenset({"cell"}), 30.0, repeatable=True, leader_only=True,
    )  # fmt: skip


class VolumeBackupApi:
    RUN = Method(
        "diegod.internal.v1.VolumeBackupService/Run", volume_backup_pb2.RunVolumeBackupsRequest,
        volume_backup_pb2.VolumeBackupResult, MEMBERS, None, repeatable=True, reply_stream=True,
        served_by="cell", is_transfer=True,
    )  # fmt: skip
    LIST = Method(
        "diegod.internal.v1.VolumeBackupService/List",
        volume_backup_pb2.ListCellVolumeBackupsRequest, volume_pb2.ListVolumeBackupsReply, MEMBERS,
        100.0, repeatable=True, served_by="cell",
    )  # fmt: skip
    BACK_UP = Method(
        "diegod.internal.v1.VolumeBackupService/BackUp", volume_pb2.BackUpVolumeRequest,
        volume_pb2.VolumeBackup, MEMBERS, None, repeatable=True, reply_stream=True,
        served_by="cell", is_transfer=True,
    )  # fmt: skip


class ReplicatedVolumeApi:
    LIST = Method(
        "diegod.internal.v1.ReplicatedVolumeService/List",
        volume_replication_pb2.ListReplicatedVolumesRequest,
        volume_replication_pb2.ListReplicatedVolumesReply, frozenset({"cell"}), 2.0,
        repeatable=True,
    )  # fmt: skip


class SavedFilesApi:
    LIST_NEXT_MOUNTS = Method(
        "diegod.internal.v1.SavedFilesService/ListNextMounts",
        saved_files_pb2.ListNextMountsRequest, saved_files_pb2.ListNextMountsReply,
        frozenset({"cell"}), 2.0, repeatable=True,
    )  # fmt: skip


class VolumeReplicaApi:
    PULL = Method(
        "diegod.internal.v1.VolumeReplicaService/Pull", volume_replication_pb2.PullSnapshotRequest,
        volume_replication_pb2.PullSnapshotReply, frozenset({"cell"}), None, repeatable=True,
        reply_stream=True, served_by="cell", is_transfer=True,
    )  # fmt: skip
    RENEW_LEASE = Method(
        "diegod.internal.v1.VolumeReplicaService/RenewLease",
        volume_replication_pb2.RenewWriteLeaseRequest, volume_replication_pb2.RenewWriteLeaseReply,
        frozenset({"cell"}), 3.0, repeatable=True, served_by="cell",
    )  # fmt: skip
    READ_HISTORY = Method(
        "diegod.internal.v1.VolumeReplicaService/ReadHistory",
        volume_replication_pb2.ReadHistoryRequest, volume_replication_pb2.SnapshotHistory,
        frozenset({"cell"}), 3.0, repeatable=True, served_by="cell",
    )  # fmt: skip
    GET_LAG = Method(
        "diegod.internal.v1.VolumeReplicaService/GetLag",
        volume_replication_pb2.GetReplicaLagRequest, volume_replication_pb2.GetReplicaLagReply,
        MEMBERS, 5.0, repeatable=True, served_by="cell",
    )  # fmt: skip


class FailoverCheckApi:
    LIST_OBSTACLES = Method(
        "diegod.internal.v1.FailoverCheckService/ListObstacles",
        volume_replication_pb2.ListObstaclesRequest, volume_replication_pb2.ListObstaclesReply,
        MEMBERS, 5.0, repeatable=True, served_by="brain",
    )  # fmt: skip


class DatabaseStatusApi:
    LIST = Method(
        "diegod.internal.v1.DatabaseStatusService/List",
        database_status_pb2.ListDatabaseStatusesRequest,
        database_status_pb2.ListDatabaseStatusesReply, MEMBERS, 5.0, repeatable=True,
        served_by="cell",
    )  # fmt: skip


class VolumeCopyApi:
    READ = Method(
        "diegod.internal.v1.VolumeCopyService/Read", volume_copy_pb2.ReadVolumeRequest,
        volume_copy_pb2.ReadVolumeReply, frozenset({"cell"}), None, repeatable=True,
        reply_stream=True, served_by="cell", is_transfer=True,
    )  # fmt: skip
    GET_PROGRESS = Method(
        "diegod.internal.v1.VolumeCopyService/GetProgress", volume_copy_pb2.GetCopyProgressRequest,
        volume_copy_pb2.GetCopyProgressReply, MEMBERS, 5.0, repeatable=True, served_by="cell",
    )  # fmt: skip


class RingApi:
    SERVE_ACCESS_LOG = Method(
        "diegod.internal.v1.RingService/ServeAccessLog", ring_pb2.AccessLogAnswer,
        ring_pb2.AccessLogQuery, ROUTERS | {"cell"}, None, repeatable=True, leader_only=True,
        request_stream=True, reply_stream=True, request_bytes_max=4 * MIB,
    )  # fmt: skip
    AUDIT_PORT_FORWARD = Method(
        "diegod.internal.v1.RingService/AuditPortForward", ring_pb2.AuditPortForwardRequest,
        ring_pb2.AuditPortForwardReply, MEMBERS, 5.0, repeatable=False, leader_only=True,
    )  # fmt: skip
    SUBMIT = Method(
        "diegod.internal.v1.RingService/Submit", ring_pb2.SubmitRequest, ring_pb2.SubmitReply,
        ROLES, 10.0, repeatable=False, leader_only=True, request_bytes_max=BULK_BYTES_MAX,
    )  # fmt: skip
    SUBMIT_EACH = Method(
        "diegod.internal.v1.RingService/SubmitEach", ring_pb2.SubmitRequest, ring_pb2.SubmitReply,
        frozenset({"cell"}), None, repeatable=False, leader_only=True, request_stream=True,
        reply_stream=True, request_bytes_max=BULK_BYTES_MAX,
    )  # fmt: skip
    RENEW = Method(
        "diegod.internal.v1.RingService/Renew", ring_pb2.RenewRequest, ring_pb2.RenewReply, ROLES,
        None, repeatable=True, leader_only=True, request_stream=True, reply_stream=True,
    )  # fmt: skip
    READ_LOGIN = Method(
        "diegod.internal.v1.RingService/ReadLogin", ring_pb2.ReadLoginRequest,
        ring_pb2.ReadLoginReply, frozenset({"cell"}), 5.0, repeatable=True,
    )  # fmt: skip
    # A container waits for it, and would have to be placed again after a timeout.
    READ_SECRETS = Method(
        "diegod.internal.v1.RingService/ReadSecrets", ring_pb2.ReadSecretsRequest,
        ring_pb2.ReadSecretsReply, frozenset({"cell"}), 30.0, repeatable=True,
    )  # fmt: skip
    WATCH_SERVICES = Method(
        "diegod.internal.v1.RingService/WatchServices", ring_pb2.WatchServicesRequest,
        ring_pb2.WatchServicesReply, ROLES | ROUTERS, None, repeatable=True, reply_stream=True,
    )  # fmt: skip
    READ_CERTIFICATES = Method(
        "diegod.internal.v1.RingService/ReadCertificates", ring_pb2.ReadCertificatesRequest,
        ring_pb2.ReadCertificatesReply, ROUTERS, 10.0, repeatable=True,
    )  # fmt: skip
    KEEP_CERTIFICATE = Method(
        "diegod.internal.v1.RingService/KeepCertificate", ring_pb2.KeepCertificateRequest,
        ring_pb2.KeepCertificateReply, ROUTERS, 10.0, repeatable=False, leader_only=True,
    )  # fmt: skip
    READ_ROUTE_USERS = Method(
        "diegod.internal.v1.RingService/ReadRouteUsers", ring_pb2.ReadRouteUsersRequest,
        ring_pb2.ReadRouteUsersReply, ROUTERS | {"cell"}, 5.0, repeatable=True,
    )  # fmt: skip
    JOIN_NETWORK = Method(
        "diegod.internal.v1.RingService/JoinNetwork", ring_pb2.JoinNetworkRequest,
        ring_pb2.JoinNetworkReply, frozenset({"cell"}), 10.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    READ_MESH = Method(
        "diegod.internal.v1.RingService/ReadMesh", ring_pb2.ReadMeshRequest, ring_pb2.ReadMeshReply,
        ROUTERS | {"cell"}, 10.0, repeatable=True,
    )  # fmt: skip
    KEEP_MESH_NODE = Method(
        "diegod.internal.v1.RingService/KeepMeshNode", ring_pb2.KeepMeshNodeRequest,
        ring_pb2.KeepMeshNodeReply, ROUTERS | {"cell"}, 10.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    REGISTER_ROUTER = Method(
        "diegod.internal.v1.RingService/RegisterRouter", command_pb2.RegisterRouter,
        ring_pb2.RegisterRouterReply, ROUTERS | {"cell"}, 10.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    REPORT_ROUTER = Method(
        "diegod.internal.v1.RingService/ReportRouter", ring_pb2.ReportRouterRequest,
        ring_pb2.ReportRouterReply, ROUTERS | {"cell"}, 5.0, repeatable=True, leader_only=True,
        request_bytes_max=4 * MIB,
    )  # fmt: skip
    REPORT_TRAFFIC = Method(
        "diegod.internal.v1.RingService/ReportTraffic", ring_pb2.ReportTrafficRequest,
        ring_pb2.ReportTrafficReply, ROUTERS | {"cell"}, 5.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    READ_LOAD = Method(
        "diegod.internal.v1.RingService/ReadLoad", ring_pb2.ReadLoadRequest, ring_pb2.ReadLoadReply,
        frozenset({"brain"}), 4.0, repeatable=True, leader_only=True,
        request_bytes_max=BULK_BYTES_MAX,
    )  # fmt: skip
    REPORT_ALARMS = Method(
        "diegod.internal.v1.RingService/ReportAlarms", ring_pb2.ReportAlarmsRequest,
        ring_pb2.ReportAlarmsReply, ROUTERS | {"cell"}, 5.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    REPORT_PEERS = Method(
        "diegod.internal.v1.RingService/ReportPeers", ring_pb2.ReportPeersRequest,
        ring_pb2.ReportPeersReply, frozenset({"cell"}), 5.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    SET_ISOLATION_DEFAULT = Method(
        "diegod.internal.v1.RingService/SetIsolationDefault", command_pb2.SetIsolationDefault,
        ring_pb2.SetIsolationDefaultReply, MEMBERS, 5.0, repeatable=True, leader_only=True,
    )  # fmt: skip


class NodeHistoryApi:
    QUERY = Method(
        "diegod.internal.v1.NodeHistoryService/Query", node_history_pb2.HistoryQuery,
        node_history_pb2.NodeHistory, MEMBERS, 5.0, repeatable=True, served_by="cell",
    )  # fmt: skip
    LIST_EVENTS = Method(
        "diegod.internal.v1.NodeHistoryService/ListEvents",
        node_history_pb2.ListHistoryEventsRequest, node_history_pb2.NodeHistory,
        frozenset({"cell"}), 5.0, repeatable=True, leader_only=True,
    )  # fmt: skip


class DashboardApi:
    CONNECT = Method(
        "diegod.internal.v1.DashboardService/Connect", dashboard_pb2.DashboardData,
        dashboard_pb2.DashboardData, ROUTERS | {"cell"}, None, repeatable=False,
        request_stream=True, reply_stream=True, is_relay=True,
    )  # fmt: skip
    BEGIN_SIGN_IN = Method(
        "diegod.internal.v1.DashboardService/BeginSignIn", dashboard_pb2.BeginSignInRequest,
        dashboard_pb2.BeginSignInReply, DASHBOARDS, 30.0, repeatable=False,
    )  # fmt: skip
    SIGN_IN = Method(
        "diegod.internal.v1.DashboardService/SignIn", dashboard_pb2.SignInRequest,
        dashboard_pb2.SignInReply, DASHBOARDS, 45.0, repeatable=False, leader_only=True,
    )  # fmt: skip


class CellDiskApi:
    MEASURE = Method(
        "diegod.internal.v1.CellDiskService/Measure", cell_disk_pb2.CellDiskRequest,
        disk_pb2.CellDisk, MEMBERS, 150.0, repeatable=False, served_by="cell",
        request_bytes_max=BULK_BYTES_MAX,
    )  # fmt: skip
    PRUNE = Method(
        "diegod.internal.v1.CellDiskService/Prune", cell_disk_pb2.CellDiskRequest,
        disk_pb2.PrunedDisk, MEMBERS, 150.0, repeatable=False, served_by="cell",
        request_bytes_max=BULK_BYTES_MAX,
    )  # fmt: skip


class BlobApi:
    FETCH = Method(
        "diegod.internal.v1.BlobService/Fetch", blob_pb2.FetchBlobRequest, blob_pb2.FetchBlobReply,
        MEMBERS | {"cell"}, None, repeatable=True, reply_stream=True, served_by="cell",
        is_transfer=True,
    )  # fmt: skip
    RESTORE = Method(
        "diegod.internal.v1.BlobService/Restore", imported_image_pb2.SendImageRequest,
        imported_image_pb2.SendImageReply, MEMBERS, None, repeatable=True, request_stream=True,
        reply_stream=True, request_bytes_max=5 * MIB, served_by="cell", is_transfer=True,
    )  # fmt: skip


class BackupMemberApi:
    CHECK = Method(
        "diegod.internal.v1.BackupMemberService/Check", backup_pb2.BackupDestination,
        backup_member_pb2.CheckBackupsReply, MEMBERS, 60.0, repeatable=True,
    )  # fmt: skip
    READ_KEYS = Method(
        "diegod.internal.v1.BackupMemberService/ReadKeys", backup_member_pb2.ReadStoreKeysRequest,
        backup_member_pb2.ReadStoreKeysReply, MEMBERS, 1.5, repeatable=True,
    )  # fmt: skip


class CellPingApi:
    PING = Method(
        "diegod.internal.v1.CellPingService/Ping", ring_pb2.PingCellRequest, ring_pb2.PingCellReply,
        MEMBERS, 5.0, repeatable=True, served_by="cell",
    )  # fmt: skip


class RaftApi:
    EXCHANGE = Method(
        "diegod.internal.v1.RaftService/Exchange", raft_pb2.RaftFrame, raft_pb2.RaftFrame, MEMBERS,
        None, repeatable=True, request_stream=True, reply_stream=True, request_bytes_max=8 * MIB,
        served_by="raft",
    )  # fmt: skip


class RaftProbeApi:
    PROBE = Method(
        "diegod.internal.v1.RaftProbeService/Probe", member_probe_pb2.RaftProbe,
        member_probe_pb2.RaftProbe, MEMBERS, 5.0, repeatable=True, served_by="raft",
    )  # fmt: skip


class MemberProbeApi:
    PROBE = Method(
        "diegod.internal.v1.MemberProbeService/Probe", member_probe_pb2.MemberReport,
        member_probe_pb2.MemberReport, MEMBERS, 5.0, repeatable=True,
    )  # fmt: skip
