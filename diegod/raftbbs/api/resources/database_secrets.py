"""Protects the keys of a database's secret without which its data or its archive is lost."""

import shlex
from collections.abc import Iterable

from diegod.database_tools import layout
from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.databases.names import PREFIX, volume_name
from diegod.models.databases.records import data_format_of
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.core.cluster.backups import stored_backups
from diegod.raftbbs.store.state import StateView
from diegod.v1.secret_pb2 import Secret, SetSecretRequest
from diegod.v1.volume_pb2 import VolumeStatus

_ARCHIVE_KEYS = {layout.REPOSITORY_CIPHER_KEY, layout.REPOSITORY_DIRECTORY_KEY}


def check_secret_removal(state: StateView, domain: str, name: str) -> None:
    """Reject the removal of a database's secret while its volume exists."""
    stored = state.secret(domain, name)
    if stored is None or not data_format_of(stored.versions[-1].secret):
        return
    database = name.removeprefix(PREFIX)
    volume = state.volume(volume_name(domain, database))
    if volume and volume.domain == domain and not volume.removing:
        raise DomainError(
            Reason.RESOURCE_CONFLICT,
            f'secret "{name}" has the keys of database {database}, whose data still exists. '
            f"To delete both: diegod db rm {database} --delete-data -d {shlex.quote(domain)}",
        )


def check_secret_change(state: StateView, domain: str, request: SetSecretRequest) -> None:
    """Reject a request that replaces or removes a key which cannot be set again."""
    stored = state.secret(domain, request.name)
    if stored is None or not (data_format := data_format_of(stored.versions[-1].secret)):
        return
    values = stored.versions[-1].values
    protected = {data_format, layout.REPOSITORY_CIPHER_KEY}
    if layout.REPOSITORY_KEY in values:  # otherwise the next repository gets a new directory
        protected.add(layout.REPOSITORY_DIRECTORY_KEY)
    for key in sorted(protected.intersection(values)):
        if key in request.removed_keys or request.values.get(key, values[key]) != values[key]:
            raise DomainError(
                Reason.RESOURCE_CONFLICT,
                f'secret "{request.name}" was not changed, because its database needs the key '
                f'"{key}" to read its data or its archive. See diegod db update --help',
            )


def add_key_backups(state: StateView, statuses: Iterable[VolumeStatus]) -> None:
    """Fill in `has_key_backup`."""
    backups = stored_backups(state)
    newest = backups.state
    is_usable = backups.saved_fingerprints and newest.backup_id not in newest.repository.damaged_ids
    if newest.is_on_member_disk or not is_usable:
        return
    volumes = {(each.volume.domain, each.volume.name): each for each in statuses}
    for stored in state.scan(StoredSecret):
        secret = _last_key_change(stored)
        name = volume_name(secret.domain, secret.name.removeprefix(PREFIX))
        if data_format_of(secret) and (status := volumes.get((secret.domain, name))):
            is_saved = secret.since.ToNanoseconds() < newest.verified_backup_at.ToNanoseconds()
            status.has_key_backup = is_saved


def _last_key_change(stored: StoredSecret) -> Secret:
    """Return the oldest retained version that has the current keys of the archive."""
    versions = [each.secret for each in stored.versions]
    changes = [each for each in versions if _ARCHIVE_KEYS.intersection(each.changed_keys)]
    return changes[-1] if changes else versions[0]
