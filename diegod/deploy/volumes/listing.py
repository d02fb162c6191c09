"""Lists the backups of a volume's directory, wherever they are stored, and chooses one."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from diegod.deploy.caller import Caller
from diegod.deploy.volumes import lookup
from diegod.deploy.volumes.repositories import find_repository, read_snapshots
from diegod.models.backups.volumes import SHORT_ID_DIGITS
from diegod.models.databases.records import name_in
from diegod.models.definitions.volume_locations import generation_of
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.quantities import age
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs import volume_snapshots
from diegod.specs.json_form import json_form
from diegod.specs.volume_backups import Repository
from diegod.specs.volume_snapshots import (
    AmbiguousSnapshotError,
    BackupSource,
    NoSnapshotError,
    VolumeSnapshot,
)
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeBackup, VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True, kw_only=True)
class VolumeBackupSummary:
    """One backup of a volume's directory. With a `cell_id`, it is lost with that cell's disk."""

    id: str
    taken_at: datetime  # in whole seconds. As the time of a restore, it selects this backup
    generation: str
    is_current: bool  # False: it has an earlier generation of the data
    cell_id: str = ""  # the cell on whose disk a local backup is
    repository: str = ""  # the secret of the volume's own repository. Without both, it is off-site
    is_consistent: bool | None = None  # all its files are from one moment. None: unknown
    path: str | None = ""  # its only path in the volume. "": all of it. None: no volume data
    files: int | None = None
    size_bytes: int | None = None
    other_domain: str = ""  # the domain of its volume, if that is not the requested one
    form: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)  # `-o json`

    @property
    def short_id(self) -> str:
        return self.id[:SHORT_ID_DIGITS]

    @property
    def location(self) -> str:
        if self.cell_id:
            return f"disk of {self.cell_id}"
        return f"repository {self.repository}" if self.repository else "off-site"

    @property
    def contents(self) -> str:
        return "no volume data" if self.path is None else self.path or "entire volume"

    @property
    def generation_text(self) -> str:
        note = "current" if self.is_current else "earlier"
        note = f"domain {self.other_domain}" if self.other_domain else note
        return f"{self.generation or 'unknown'} ({note})"

    def moment(self, caller: Caller) -> str:
        """Format its time in the user's time zone, as one word that `--to` accepts."""
        return self.taken_at.astimezone(caller.time_zone).isoformat()

    def describe(self, caller: Caller) -> str:
        old = age(caller.clock.wall() - self.taken_at.timestamp())
        return f"backup {self.short_id} of {self.moment(caller)} ({old} ago, {self.location})"


async def list_backups(
    caller: Caller,
    client: "Client",
    name: str,
    index: int = 0,
    secret: str = "",
    host_folder: str = "",
    domain: str = "",
    default_domain: str = "",
) -> list[VolumeBackupSummary]:
    """Return the automatic backups, or with `secret` those in an own repository, oldest first.

    A removed volume still has the latter. `domain` overrides the domain of a reused name.
    """
    status = await lookup.volume_named(client, name)
    if status is not None and domain in ("", status.volume.domain):
        source = BackupSource(status.volume.domain, name, index, status.volume)
    else:
        status, source = None, BackupSource(domain or default_domain or DEFAULT_DOMAIN, name, index)
    if status is None or secret or host_folder:
        repository = await find_repository(client, secret, source.domain, host_folder)
        snapshots = await read_snapshots(caller, client, name, source.domain, repository, "")
        listed = volume_snapshots.backups_of(snapshots, source.full_name)
        return [own_summary(each, source, repository) for each in listed]
    backups = await automatic_backups(caller, client, status, index)
    if own := await lookup.scheduled_repository(client, status.volume, index):
        caller.note(f"for the backups of its own schedule, add {lookup.repository_flags(*own)}")
    return [automatic_summary(each, status.volume) for each in backups]


async def back_up(client: "Client", status: VolumeStatus, index: int = 0) -> VolumeBackupSummary:
    """Take a local backup now."""
    if not status.gets_local_backups:
        raise await _no_automatic_backups(client, status.volume, "local")
    taken = await client.volumes.back_up(status.volume.name, index=index)
    return automatic_summary(taken, status.volume)


async def automatic_backups(
    caller: Caller, client: "Client", status: VolumeStatus, index: int
) -> Sequence[VolumeBackup]:
    """Return the local and the off-site backups, and warn of each unreadable repository."""
    volume, has_offsite = status.volume, status.has_offsite_repository
    if not (has_offsite or status.gets_local_backups or volume.local_backups):
        raise await _no_automatic_backups(client, volume, "automatic")
    found = await client.volumes.all_backups(volume.name, index=index, only_local=not has_offsite)
    if found.problems and not found.backups:
        raise DeployError(Reason.FAILED, found.problems[0], found.problems[1:])
    for problem in found.problems:
        caller.warn(f"warning: some backups are unavailable: {problem}")
    return found.backups


async def _no_automatic_backups(client: "Client", volume: Volume, kind: str) -> DeployError:
    fix = "For its own repository, add --repository SECRET"
    if secret := await lookup.database_secret(client, volume):
        fix = f"To undo a change of database {name_in(secret)}, use diegod db restore"
    why = f"volume {volume.name} gets no {kind} backups"
    return DeployError(Reason.INVALID_REQUEST, f"{why}. {fix}")


def automatic_summary(backup: VolumeBackup, volume: Volume) -> VolumeBackupSummary:
    return VolumeBackupSummary(
        id=backup.id,
        taken_at=datetime.fromtimestamp(backup.taken_at.seconds, UTC),
        generation=backup.generation,
        is_current=backup.generation in map(generation_of, volume.folders),
        cell_id=backup.cell_id,
        is_consistent=backup.consistent,
        size_bytes=backup.file_bytes,
        form=json_form(backup),
    )


def own_summary(
    snapshot: VolumeSnapshot, source: BackupSource, repository: Repository
) -> VolumeBackupSummary:
    return VolumeBackupSummary(
        id=snapshot.id,
        taken_at=datetime.fromtimestamp(int(snapshot.taken_at_s), UTC),
        generation=snapshot.generation,
        is_current=source.is_current(snapshot),
        repository=repository.secret,
        path=snapshot.path,
        files=snapshot.files,
        other_domain="" if snapshot.domain == source.domain else snapshot.domain,
        form={
            **snapshot.record,
            "volume": snapshot.name,
            "domain": snapshot.domain,
            "generation": snapshot.generation,
            "current": source.is_current(snapshot),
            "files": snapshot.files,
        },
    )


def choose_own(
    caller: Caller,
    snapshots: Sequence[VolumeSnapshot],
    source: BackupSource,
    repository: Repository,
    wanted_id: str,
    moment_s: float | None = None,
) -> VolumeBackupSummary:
    """Choose a backup in an own repository. An ambiguous choice lists the candidates."""
    try:
        chosen = volume_snapshots.choose(snapshots, source, wanted_id, moment_s)
    except NoSnapshotError as error:
        raise DeployError(Reason.FAILED, f"nothing was restored: {error}") from None
    except AmbiguousSnapshotError as error:
        choices = (own_summary(each, source, repository) for each in error.choices)
        raise lookup.conflict(
            f"nothing was restored: {error}. Choose a backup with --snapshot ID",
            (f"{x.describe(caller)}: {x.contents}, {x.generation_text}" for x in choices),
        ) from None
    return own_summary(chosen, source, repository)


def checked_snapshot_id(text: str) -> str:
    """Return the value of --snapshot, or "" for the newest backup."""
    if not re.fullmatch("latest|[0-9a-f]{0,64}", text):
        why = f'--snapshot: "{text}" is not a valid snapshot ID'
        raise DeployError(Reason.INVALID_REQUEST, f"{why}. List them with diegod volume backups")
    return "" if text == "latest" else text
