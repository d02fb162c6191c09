"""The methods for the cluster's machines, users, settings and backups."""

from diegod.rpc.methods.declaration import (
    CLIENTS,
    EVERYONE,
    MEMBERS,
    READERS,
    ROLES,
    ROUTERS,
    Method,
    Reply,
    Request,
    UserAccess,
    read_method,
    write_method,
)
from diegod.v1 import (
    audit_pb2,
    backup_pb2,
    brain_pb2,
    cell_pb2,
    cluster_pb2,
    ingress_pb2,
    machine_pb2,
    problem_pb2,
    setting_pb2,
    user_pb2,
)


def _backup_job(name: str, request: type[Request], reply: type[Reply]) -> Method[Request, Reply]:
    """Declare a method that runs on the leader for as long as restic needs."""
    return Method(
        name, request, reply, CLIENTS, None, repeatable=True,
        permission=UserAccess.ADMIN, leader_only=True, reply_stream=True, is_transfer=True,
    )  # fmt: skip


class CellApi:
    LIST = read_method(
        "diegod.v1.CellService/List", cell_pb2.ListCellsRequest, cell_pb2.ListCellsReply,
        UserAccess.ANY_USER, stream=True,
    )  # fmt: skip
    GET = read_method(
        "diegod.v1.CellService/Get", cell_pb2.GetCellRequest, cell_pb2.GetCellReply,
        UserAccess.ANY_USER,
    )  # fmt: skip
    CONTROL = write_method(
        "diegod.v1.CellService/Control", cell_pb2.ControlCellRequest, cell_pb2.ControlCellReply,
        UserAccess.ADMIN,
    )  # fmt: skip


class BackupApi:
    SET_UP = _backup_job(
        "diegod.v1.BackupService/SetUp", backup_pb2.SetUpBackupsRequest, backup_pb2.BackupProgress,
    )  # fmt: skip
    RUN = _backup_job(
        "diegod.v1.BackupService/Run", backup_pb2.RunBackupRequest, backup_pb2.BackupProgress,
    )  # fmt: skip
    VERIFY = _backup_job(
        "diegod.v1.BackupService/Verify", backup_pb2.VerifyBackupRequest, backup_pb2.BackupProgress,
    )  # fmt: skip
    LIST = _backup_job(
        "diegod.v1.BackupService/List", backup_pb2.ListBackupsRequest, backup_pb2.ClusterBackup,
    )  # fmt: skip
    REMOVE = _backup_job(
        "diegod.v1.BackupService/Remove", backup_pb2.RemoveBackupsRequest,
        backup_pb2.BackupProgress,
    )  # fmt: skip
    TURN_OFF = write_method(
        "diegod.v1.BackupService/TurnOff", backup_pb2.TurnOffBackupsRequest,
        backup_pb2.TurnOffBackupsReply, UserAccess.ADMIN,
    )  # fmt: skip
    EXPORT_RECOVERY = write_method(
        "diegod.v1.BackupService/ExportRecovery", backup_pb2.ExportRecoveryRequest,
        backup_pb2.ExportRecoveryReply, UserAccess.ADMIN,
    )  # fmt: skip
    CONFIRM_RECOVERY = write_method(
        "diegod.v1.BackupService/ConfirmRecovery", backup_pb2.ConfirmRecoveryRequest,
        backup_pb2.ConfirmRecoveryReply, UserAccess.ADMIN,
    )  # fmt: skip


class MachineApi:
    CREATE_TOKEN = write_method(
        "diegod.v1.MachineService/CreateToken", machine_pb2.CreateTokenRequest,
        machine_pb2.CreateTokenReply, UserAccess.ADMIN,
    )  # fmt: skip
    LIST_TOKENS = read_method(
        "diegod.v1.MachineService/ListTokens", machine_pb2.ListTokensRequest,
        machine_pb2.ListTokensReply, UserAccess.ADMIN,
    )  # fmt: skip
    REVOKE_TOKEN = write_method(
        "diegod.v1.MachineService/RevokeToken", machine_pb2.RevokeTokenRequest,
        machine_pb2.RevokeTokenReply, UserAccess.ADMIN, removes=True,
    )  # fmt: skip
    KEEP_AUTHORITY = write_method(
        "diegod.v1.MachineService/KeepAuthority", machine_pb2.KeepAuthorityRequest,
        machine_pb2.KeepAuthorityReply, UserAccess.ADMIN,
    )  # fmt: skip
    JOIN = Method(
        "diegod.v1.MachineService/Join", machine_pb2.JoinRequest, machine_pb2.JoinReply,
        frozenset({"join"}), 10.0, repeatable=True, leader_only=True,
    )  # fmt: skip
    CALL_BACK = Method(
        "diegod.v1.MachineService/CallBack", machine_pb2.CallBackRequest, machine_pb2.CallBackReply,
        frozenset({"join"}), 10.0, repeatable=True,
    )  # fmt: skip
    RENEW_CERTIFICATE = Method(
        "diegod.v1.MachineService/RenewCertificate", machine_pb2.RenewCertificateRequest,
        machine_pb2.RenewCertificateReply, ROLES | MEMBERS | {"router"}, 10.0, repeatable=True,
    )  # fmt: skip
    ISSUE_CERTIFICATE = Method(
        "diegod.v1.MachineService/IssueCertificate", machine_pb2.IssueCertificateRequest,
        machine_pb2.IssueCertificateReply, CLIENTS | MEMBERS, 10.0, permission=UserAccess.ANY_USER,
        repeatable=True,
    )  # fmt: skip
    REMOVE = write_method(
        "diegod.v1.MachineService/Remove", machine_pb2.RemoveMachineRequest,
        machine_pb2.RemoveMachineReply, UserAccess.ADMIN,
    )  # fmt: skip
    LIST_ENDPOINTS = Method(
        "diegod.v1.MachineService/ListEndpoints", machine_pb2.ListEndpointsRequest,
        machine_pb2.ListEndpointsReply, EVERYONE | {"router"}, 10.0, permission=UserAccess.ANY_USER,
        repeatable=True,
    )  # fmt: skip


class AuditApi:
    LIST = read_method(
        "diegod.v1.AuditService/List", audit_pb2.ListAuditRequest, audit_pb2.ListAuditReply,
        UserAccess.ADMIN,
    )  # fmt: skip


class SettingApi:
    SET = write_method(
        "diegod.v1.SettingService/Set", setting_pb2.SetSettingRequest, setting_pb2.SetSettingReply,
        UserAccess.ADMIN,
    )  # fmt: skip
    LIST = read_method(
        "diegod.v1.SettingService/List", setting_pb2.ListSettingsRequest,
        setting_pb2.ListSettingsReply, UserAccess.ANY_USER,
    )  # fmt: skip
    UNSET = write_method(
        "diegod.v1.SettingService/Unset", setting_pb2.UnsetSettingRequest,
        setting_pb2.UnsetSettingReply, UserAccess.ADMIN, removes=True,
    )  # fmt: skip
    GET_ROLLOUT = Method(
        "diegod.v1.SettingService/GetRollout", setting_pb2.GetRolloutRequest,
        setting_pb2.GetRolloutReply, CLIENTS, 10.0, permission=UserAccess.ADMIN, repeatable=True,
        leader_only=True,
    )  # fmt: skip
    SYNC = Method(  # a repeatable call would be retried after 3 s, but this one is a long poll
        "diegod.v1.SettingService/Sync", setting_pb2.SyncSettingsRequest,
        setting_pb2.SyncSettingsReply, ROLES | MEMBERS | ROUTERS, 35.0, repeatable=False,
        leader_only=True,
    )  # fmt: skip


class BrainApi:
    TEST_ALERTS = Method(
        "diegod.v1.BrainService/TestAlerts", brain_pb2.TestAlertsRequest, brain_pb2.TestAlertsReply,
        CLIENTS | MEMBERS, 75.0, permission=UserAccess.ADMIN, repeatable=False,
        served_by="bbs brain",
    )  # fmt: skip
    EXPLAIN = Method(
        "diegod.v1.BrainService/Explain", brain_pb2.ExplainRequest, brain_pb2.ExplainReply,
        CLIENTS | MEMBERS, 10.0, permission=UserAccess.DOMAIN_READER, repeatable=True,
        served_by="bbs brain",
    )  # fmt: skip


class UserApi:
    SET = write_method(
        "diegod.v1.UserService/Set", user_pb2.SetUserRequest, user_pb2.SetUserReply,
        UserAccess.ADMIN,
    )  # fmt: skip
    LIST = read_method(
        "diegod.v1.UserService/List", user_pb2.ListUsersRequest, user_pb2.ListUsersReply,
        UserAccess.ANY_USER,
    )  # fmt: skip
    REMOVE = write_method(
        "diegod.v1.UserService/Remove", user_pb2.RemoveUserRequest, user_pb2.RemoveUserReply,
        UserAccess.ADMIN, removes=True,
    )  # fmt: skip
    CREATE_CREDENTIAL = write_method(
        "diegod.v1.UserService/CreateCredential", user_pb2.CreateCredentialRequest,
        user_pb2.CreateCredentialReply, UserAccess.ANY_USER,
    )  # fmt: skip
    LIST_CREDENTIALS = Method(
        "diegod.v1.UserService/ListCredentials", user_pb2.ListCredentialsRequest,
        user_pb2.ListCredentialsReply, CLIENTS, 10.0, permission=UserAccess.ANY_USER,
        repeatable=True,
    )  # fmt: skip
    REVOKE_CREDENTIAL = write_method(
        "diegod.v1.UserService/RevokeCredential", user_pb2.RevokeCredentialRequest,
        user_pb2.RevokeCredentialReply, UserAccess.ANY_USER,
    )  # fmt: skip
    REVOKE_ALL = write_method(
        "diegod.v1.UserService/RevokeAll", user_pb2.RevokeAllRequest, user_pb2.RevokeAllReply,
        UserAccess.ANY_USER,
    )  # fmt: skip


class ClusterApi:
    GET_VERSION = Method(
        "diegod.v1.ClusterService/GetVersion", cluster_pb2.GetVersionRequest,
        cluster_pb2.GetVersionReply, EVERYONE, 5.0, permission=UserAccess.ANY_USER, repeatable=True,
    )  # fmt: skip
    GET_BBS_STATUS = Method(
        "diegod.v1.ClusterService/GetBbsStatus", cluster_pb2.GetBbsStatusRequest,
        cluster_pb2.GetBbsStatusReply, EVERYONE, 5.0, permission=UserAccess.ANY_USER,
        repeatable=True,
    )  # fmt: skip
    GET_STATUS = read_method(
        "diegod.v1.ClusterService/GetStatus", cluster_pb2.GetStatusRequest,
        cluster_pb2.GetStatusReply, UserAccess.ANY_USER,
    )  # fmt: skip
    LIST_PROBLEMS = Method(
        "diegod.v1.ClusterService/ListProblems", problem_pb2.ListProblemsRequest,
        problem_pb2.ListProblemsReply, READERS, 30.0, permission=UserAccess.ANY_USER,
        repeatable=True, leader_only=True,
    )  # fmt: skip
    ADD_MEMBER = Method(
        "diegod.v1.ClusterService/AddMember", cluster_pb2.AddMemberRequest,
        cluster_pb2.AddMemberReply, CLIENTS | MEMBERS, 15.0, permission=UserAccess.ADMIN,
        repeatable=True, leader_only=True,
    )  # fmt: skip
    REMOVE_MEMBER = Method(
        "diegod.v1.ClusterService/RemoveMember", cluster_pb2.RemoveMemberRequest,
        cluster_pb2.RemoveMemberReply, CLIENTS, 15.0, permission=UserAccess.ADMIN, repeatable=True,
        removes=True, leader_only=True,
    )  # fmt: skip
    TRANSFER_LEADERSHIP = Method(
        "diegod.v1.ClusterService/TransferLeadership", cluster_pb2.TransferLeadershipRequest,
        cluster_pb2.TransferLeadershipReply, CLIENTS, 15.0, permission=UserAccess.ADMIN,
        repeatable=False, leader_only=True,
    )  # fmt: skip
    REKEY = Method(
        "diegod.v1.ClusterService/Rekey", cluster_pb2.RekeyRequest, cluster_pb2.RekeyReply, CLIENTS,
        5.0, permission=UserAccess.ADMIN, repeatable=True,
    )  # fmt: skip
    SAVE_SNAPSHOT = Method(
        "diegod.v1.ClusterService/SaveSnapshot", cluster_pb2.SaveSnapshotRequest,
        cluster_pb2.SaveSnapshotReply, CLIENTS, None, permission=UserAccess.ADMIN, repeatable=True,
        reply_stream=True, is_transfer=True,
    )  # fmt: skip
    COMPACT = Method(
        "diegod.v1.ClusterService/Compact", cluster_pb2.CompactRequest, cluster_pb2.CompactReply,
        CLIENTS, 10.0, permission=UserAccess.ADMIN, repeatable=True,
    )  # fmt: skip
    GET_NETWORK = Method(
        "diegod.v1.ClusterService/GetNetwork", cluster_pb2.GetNetworkRequest,
        cluster_pb2.GetNetworkReply, CLIENTS, 10.0, permission=UserAccess.ANY_USER, repeatable=True,
        leader_only=True,
    )  # fmt: skip


class IngressApi:
    GET = Method(
        "diegod.v1.IngressService/Get", ingress_pb2.GetIngressRequest, ingress_pb2.GetIngressReply,
        READERS, 10.0, permission=UserAccess.ANY_USER, repeatable=True, leader_only=True,
    )  # fmt: skip
    RETRY_CERTIFICATES = Method(
        "diegod.v1.IngressService/RetryCertificates", ingress_pb2.RetryCertificatesRequest,
        ingress_pb2.RetryCertificatesReply, CLIENTS, 10.0, permission=UserAccess.DOMAIN_OPERATOR,
        repeatable=True, leader_only=True,
    )  # fmt: skip
