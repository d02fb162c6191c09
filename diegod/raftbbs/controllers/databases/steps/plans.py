"""The steps of each kind of operation.

An operation stores the name of its step, so a later release must retain these names.
"""

from collections.abc import Callable, Mapping, Sequence

from diegod.internal.v1.command_pb2 import StoredDatabaseOperation
from diegod.raftbbs.controllers.databases.actions import Steps
from diegod.raftbbs.controllers.databases.steps import (
    backup_restores,
    images,
    recovery,
    removal,
    replication,
    repositories,
    restores,
    rotation,
    servers,
    settings,
)
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.v1.database_pb2 import DatabaseOperation

Step = Callable[[DatabaseWork], Steps[None]]

_NEW_PARTS = (repositories.check_repository, repositories.store_repository, servers.create_volume)
_MEMBERS = (
    replication.build_member_image,
    replication.back_up,
    replication.verify_backup,
    replication.start_first_member,
    replication.start_members,
    replication.await_protection,
)
_UPDATE = (
    settings.check_memory,
    settings.check_settings,
    repositories.check_repository,
    images.choose_next_image,
    repositories.store_repository,
    servers.resize_volume,
    servers.start_single_server,
    *_MEMBERS,
    settings.apply_settings,
)
_REMOVAL = (removal.require_unbound, removal.remove_credentials, removal.remove_server)
LAST_OF_DELETION = removal.remove_secret

PLANS: Mapping[int, Sequence[Step]] = {
    DatabaseOperation.CREATE: (
        images.choose_first_image,
        *_NEW_PARTS,
        servers.start_new_server,
        replication.await_protection,
    ),
    DatabaseOperation.UPDATE: _UPDATE,
    DatabaseOperation.CONVERT: _UPDATE,
    DatabaseOperation.RESTORE: (
        restores.discard_earlier_attempt,
        backup_restores.choose_backup,
        restores.choose_image,
        *_NEW_PARTS,
        restores.archive_source,
        restores.restore_files,
        servers.start_single_server,
        restores.report_differences,
        *_MEMBERS,
    ),
    DatabaseOperation.ROTATE: (
        repositories.remove_check,
        rotation.add_interim_roles,
        rotation.switch_to_interim_roles,
        rotation.replace_passwords,
        rotation.switch_to_own_roles,
        rotation.remove_interim_roles,
    ),
    DatabaseOperation.RECOVER: (
        recovery.stop_lost_members,
        recovery.replace_directories,
        recovery.await_directories,
        recovery.restart_crashed_servers,
        recovery.await_servers,
        replication.await_protection,
        recovery.report_result,
        repositories.remove_check,
    ),
    DatabaseOperation.REMOVE: _REMOVAL,
    DatabaseOperation.DELETE: (*_REMOVAL, removal.delete_volume, LAST_OF_DELETION),
}
_UNDO = (removal.discard_unfinished,)
#: The step of an operation that its first command has completed.
NO_STEP = "none"


def remaining_steps(stored: StoredDatabaseOperation) -> Sequence[Step]:
    plan = _UNDO if stored.is_undoing else PLANS[stored.operation.kind]
    names = [*(each.__name__ for each in plan), NO_STEP]
    return plan[names.index(stored.step) if stored.step else 0 :]
