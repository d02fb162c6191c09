"""The methods for volumes, images, disks, secrets and databases."""

from diegod.rpc.methods.declaration import (
    CLIENTS,
    MEMBERS,
    MIB,
    ROLES,
    Method,
    Request,
    UserAccess,
    read_method,
    write_method,
)
from diegod.v1 import (
    database_pb2,
    disk_pb2,
    image_pb2,
    imported_image_pb2,
    registry_pb2,
    secret_pb2,
    volume_pb2,
)


class VolumeApi:
    CREATE = write_method(
        "diegod.v1.VolumeService/Create", volume_pb2.CreateVolumeRequest,
        volume_pb2.CreateVolumeReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    LIST = Method(
        "diegod.v1.VolumeService/List", volume_pb2.ListVolumesRequest, volume_pb2.ListVolumesReply,
        CLIENTS | ROLES, 10.0, permission=UserAccess.ANY_USER, repeatable=True,
    )  # fmt: skip
    REMOVE = write_method(
        "diegod.v1.VolumeService/Remove", volume_pb2.RemoveVolumeRequest,
        volume_pb2.RemoveVolumeReply, UserAccess.DOMAIN_OPERATOR, removes=True,
    )  # fmt: skip
    MOVE = write_method(
        "diegod.v1.VolumeService/Move", volume_pb2.MoveVolumeRequest, volume_pb2.MoveVolumeReply,
        UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    RECOVER = write_method(
        "diegod.v1.VolumeService/Recover", volume_pb2.RecoverVolumeRequest,
        volume_pb2.RecoverVolumeReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    LIST_BACKUPS = Method(
        "diegod.v1.VolumeService/ListBackups", volume_pb2.ListVolumeBackupsRequest,
        volume_pb2.ListVolumeBackupsReply, CLIENTS, 120.0, repeatable=True,
        permission=UserAccess.DOMAIN_OPERATOR, reply_stream=True,
    )  # fmt: skip
    BACK_UP = Method(
        "diegod.v1.VolumeService/BackUp", volume_pb2.BackUpVolumeRequest, volume_pb2.VolumeBackup,
        CLIENTS, None, repeatable=True, permission=UserAccess.DOMAIN_OPERATOR, reply_stream=True,
        is_transfer=True,
    )  # fmt: skip
    GIVE_UP_FOLDER = write_method(
        "diegod.v1.VolumeService/GiveUpFolder", volume_pb2.GiveUpVolumeFolderRequest,
        volume_pb2.GiveUpVolumeFolderReply, UserAccess.DOMAIN_OPERATOR, removes=True,
    )  # fmt: skip
    UPDATE = write_method(
        "diegod.v1.VolumeService/Update", volume_pb2.UpdateVolumeRequest,
        volume_pb2.UpdateVolumeReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    ACCEPT_LOSS = write_method(
        "diegod.v1.VolumeService/AcceptLoss", volume_pb2.AcceptVolumeLossRequest,
        volume_pb2.AcceptVolumeLossReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    DISCARD = write_method(
        "diegod.v1.VolumeService/Discard", volume_pb2.DiscardSetAsideRequest,
        volume_pb2.DiscardSetAsideReply, UserAccess.DOMAIN_OPERATOR, removes=True,
    )  # fmt: skip
    UNDELETE = write_method(
        "diegod.v1.VolumeService/Undelete", volume_pb2.UndeleteVolumeRequest,
        volume_pb2.UndeleteVolumeReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    PURGE = write_method(
        "diegod.v1.VolumeService/Purge", volume_pb2.PurgeDeletedDataRequest,
        volume_pb2.PurgeDeletedDataReply, UserAccess.ADMIN, removes=True,
    )  # fmt: skip


class ImageApi:
    RESOLVE = Method(
        "diegod.v1.ImageService/Resolve", image_pb2.ResolveImageRequest,
        image_pb2.ResolveImageReply, CLIENTS | MEMBERS, 10.0, permission=UserAccess.ANY_USER,
        repeatable=True, served_by="bbs cell",
    )  # fmt: skip
    LIST_CACHED = Method(
        "diegod.v1.ImageService/ListCached", image_pb2.ListCachedImagesRequest,
        image_pb2.ListCachedImagesReply, CLIENTS | MEMBERS, 10.0, permission=UserAccess.ANY_USER,
        repeatable=True, served_by="bbs cell",
    )  # fmt: skip
    # Large images take a while, and a client would retry a repeatable call meanwhile.
    REMOVE_CACHED = Method(
        "diegod.v1.ImageService/RemoveCached", image_pb2.RemoveCachedImagesRequest,
        image_pb2.RemoveCachedImagesReply, CLIENTS | MEMBERS, 60.0,
        permission=UserAccess.ANY_OPERATOR, repeatable=False, served_by="bbs cell",
    )  # fmt: skip
    PULL = Method(
        "diegod.v1.ImageService/Pull", image_pb2.PullImageRequest, image_pb2.PullImageReply,
        CLIENTS | MEMBERS, None, permission=UserAccess.ANY_OPERATOR, repeatable=True,
        reply_stream=True, served_by="bbs cell", is_transfer=True,
    )  # fmt: skip


class DiskApi:
    MEASURE = Method(  # not repeatable, for the same reason as RemoveCached
        "diegod.v1.DiskService/Measure", disk_pb2.MeasureDisksRequest, disk_pb2.MeasureDisksReply,
        CLIENTS, 180.0, permission=UserAccess.ANY_USER, repeatable=False,
    )  # fmt: skip
    PRUNE = Method(
        "diegod.v1.DiskService/Prune", disk_pb2.PruneDisksRequest, disk_pb2.PruneDisksReply,
        CLIENTS, 180.0, permission=UserAccess.ANY_OPERATOR, repeatable=False, leader_only=True,
    )  # fmt: skip


class RegistryApi:
    LOGIN = write_method(
        "diegod.v1.RegistryService/Login", registry_pb2.LoginRequest, registry_pb2.LoginReply,
        UserAccess.ADMIN,
    )  # fmt: skip
    LIST = read_method(
        "diegod.v1.RegistryService/List", registry_pb2.ListLoginsRequest,
        registry_pb2.ListLoginsReply, UserAccess.ANY_USER,
    )  # fmt: skip
    LOGOUT = write_method(
        "diegod.v1.RegistryService/Logout", registry_pb2.LogoutRequest, registry_pb2.LogoutReply,
        UserAccess.ADMIN, removes=True,
    )  # fmt: skip


class ImportedImageApi:
    SEND = Method(
        "diegod.v1.ImportedImageService/Send", imported_image_pb2.SendImageRequest,
        imported_image_pb2.SendImageReply, CLIENTS | MEMBERS, None,
        permission=UserAccess.ANY_OPERATOR, repeatable=True, request_stream=True, reply_stream=True,
        request_bytes_max=5 * MIB, served_by="bbs cell", is_transfer=True,
    )  # fmt: skip
    KEEP = write_method(
        "diegod.v1.ImportedImageService/Keep", imported_image_pb2.KeepImageRequest,
        imported_image_pb2.KeepImageReply, UserAccess.ANY_OPERATOR,
    )  # fmt: skip
    COPY = write_method(
        "diegod.v1.ImportedImageService/Copy", imported_image_pb2.CopyImageRequest,
        imported_image_pb2.KeepImageReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    LIST = Method(
        "diegod.v1.ImportedImageService/List", imported_image_pb2.ListImportedImagesRequest,
        imported_image_pb2.ListImportedImagesReply, CLIENTS | ROLES, 10.0,
        permission=UserAccess.ANY_USER, repeatable=True,
    )  # fmt: skip
    REMOVE = write_method(
        "diegod.v1.ImportedImageService/Remove", imported_image_pb2.RemoveImageRequest,
        imported_image_pb2.RemoveImageReply, UserAccess.ANY_OPERATOR, removes=True,
    )  # fmt: skip


class SecretApi:
    SET = write_method(
        "diegod.v1.SecretService/Set", secret_pb2.SetSecretRequest, secret_pb2.SetSecretReply,
        UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
    GET = read_method(
        "diegod.v1.SecretService/Get", secret_pb2.GetSecretRequest, secret_pb2.GetSecretReply,
        UserAccess.DOMAIN_READER,
    )  # fmt: skip
    LIST = read_method(
        "diegod.v1.SecretService/List", secret_pb2.ListSecretsRequest, secret_pb2.ListSecretsReply,
        UserAccess.ANY_USER,
    )  # fmt: skip
    REMOVE = write_method(
        "diegod.v1.SecretService/Remove", secret_pb2.RemoveSecretRequest,
        secret_pb2.RemoveSecretReply, UserAccess.DOMAIN_OPERATOR, removes=True,
    )  # fmt: skip


def _operation_method(
    verb: str, request: type[Request]
) -> Method[Request, database_pb2.DatabaseOperationReply]:
    name, reply = f"diegod.v1.DatabaseService/{verb}", database_pb2.DatabaseOperationReply
    return write_method(name, request, reply, UserAccess.DOMAIN_OPERATOR)


class DatabaseApi:
    LIST = read_method(
        "diegod.v1.DatabaseService/List", database_pb2.ListDatabasesRequest,
        database_pb2.ListDatabasesReply, UserAccess.ANY_USER,
    )  # fmt: skip
    GET = read_method(
        "diegod.v1.DatabaseService/Get", database_pb2.GetDatabaseRequest,
        database_pb2.GetDatabaseReply, UserAccess.DOMAIN_READER,
    )  # fmt: skip
    CREATE = _operation_method("Create", database_pb2.CreateDatabaseRequest)
    CHANGE = _operation_method("Change", database_pb2.ChangeDatabaseRequest)
    RESTORE = _operation_method("Restore", database_pb2.RestoreDatabaseRequest)
    ROTATE = _operation_method("Rotate", database_pb2.RotateDatabaseRequest)
    RECOVER = _operation_method("Recover", database_pb2.RecoverDatabaseRequest)
    REMOVE = _operation_method("Remove", database_pb2.RemoveDatabaseRequest)
    UNDELETE = _operation_method("Undelete", database_pb2.UndeleteDatabaseRequest)
    LEASE = _operation_method("Lease", database_pb2.LeaseDatabaseRequest)
    AWAIT = read_method(
        "diegod.v1.DatabaseService/Await", database_pb2.AwaitDatabaseRequest,
        database_pb2.DatabaseOperationReply, UserAccess.DOMAIN_READER,
    )  # fmt: skip
    UPDATE = write_method(
        "diegod.v1.DatabaseService/Update", database_pb2.UpdateDatabaseRequest,
        database_pb2.UpdateDatabaseReply, UserAccess.DOMAIN_OPERATOR,
    )  # fmt: skip
