"""Restores a backup into its volume, or into a new one. The replaced files stay recoverable."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from diegod.database_tools.layout import REPOSITORY_KEY
from diegod.deploy.caller import Caller
from diegod.deploy.volumes import listing, lookup, repositories
from diegod.deploy.volumes.listing import VolumeBackupSummary
from diegod.deploy.volumes.lookup import conflict
from diegod.deploy.volumes.refills import request_refill, wait_for_refill
from diegod.deploy.volumes.undeletion import report_way_back
from diegod.models.databases.names import short_command
from diegod.models.databases.records import name_in
from diegod.models.definitions import volume_locations as locations
from diegod.models.definitions.features import LOCAL_BACKUPS, VOLUME_REFILLS
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.specs import volume_backups, volume_recovery, volume_snapshots
from diegod.specs.volume_backups import Repository, name_of
from diegod.specs.volume_snapshots import BackupSource
from diegod.v1.database_pb2 import Database
from diegod.v1.record_pb2 import Cell, Volume, VolumeFolder, VolumeRefill
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

_CAUSE = "diegod volume restore"
_SOURCE = re.compile(r"(?P<name>[A-Za-z0-9_-]+)(/(?P<index>[0-9]{1,9}))?")


@dataclass(frozen=True, kw_only=True)
class RestoreOptions:
    index: int = 0
    snapshot_id: str = ""
    moment: datetime | None = None
    new_name: str | None = None  # the volume to create, instead of replacing the files
    source: str = ""  # VOLUME or VOLUME/INDEX, if the backup is another volume's
    secret: str = ""  # of an own repository
    host_folder: str = ""
    accepts_loss: bool = False  # replace files even if their local backup fails

    def __post_init__(self) -> None:
        if self.snapshot_id and self.moment:
            why = "--snapshot and --to cannot be combined"
        elif self.new_name == "":  # an unset variable must not replace the files
            why = "--as: the name is empty"
        elif self.source and self.new_name:
            why = "--from and --as cannot be combined. Name the backup's volume first"
        elif self.source and not _SOURCE.fullmatch(self.source):
            why = f'--from: "{self.source}" must be VOLUME or VOLUME/INDEX, such as data/1'
        else:
            return
        raise DeployError(Reason.INVALID_REQUEST, why)


@dataclass
class VolumeRestore:
    """One restore. `is_confirmed` answers a question before a step that could surprise."""

    caller: Caller
    client: "Client"
    name: str
    options: RestoreOptions
    is_confirmed: Callable[[str], bool] = lambda _: True
    _repository: Repository | None = None
    _cell_id: str = ""  # the cell whose host directory has that repository

    async def run(self) -> VolumeBackupSummary:
        """Return the backup that was restored."""
        options, status = self.options, await self._checked_volume()
        volume = status.volume
        if options.secret or options.host_folder:
            source, backup = await self._choose_own(status)
        else:
            source, backup = await self._choose_automatic(status)
        self.caller.note(f"restoring {source.full_name} from {backup.describe(self.caller)}")
        if backup.is_consistent is False:
            self.caller.warn("warning: that backup is not crash-consistent")
        if options.new_name:
            await self._restore_beside(volume, options.new_name, source, backup)
        else:  # reading a repository takes a while
            await self._restore_in_place(await self._checked_volume(), source, backup)
        return backup

    async def _checked_volume(self) -> VolumeStatus:
        status = await lookup.find(self.client, self.name, _CAUSE)
        lookup.reject_members(status.volume)
        if not (new_name := self.options.new_name):
            await _reject_archived(self.client, status.volume)
            await _reject_unavailable(self.client, status, self.options.index)
        elif await lookup.volume_named(self.client, new_name):
            raise _exists(new_name)
        return status

    async def _choose_own(self, status: VolumeStatus) -> tuple[BackupSource, VolumeBackupSummary]:
        caller, client, options = self.caller, self.client, self.options
        volume, index = status.volume, options.index
        cell_id = locations.directory_cell(volume, index)
        # A host directory may differ between cells, so use the one on the volume's cell.
        if options.host_folder and not volume.shared and cell_id not in status.missing_cells:
            self._cell_id = cell_id
        self._repository = repository = await repositories.find_repository(
            client, options.secret, volume.domain, options.host_folder
        )
        snapshots = await repositories.read_snapshots(
            caller, client, volume.name, volume.domain, repository, self._cell_id
        )
        source = BackupSource(volume.domain, volume.name, index, volume)
        if given := _SOURCE.fullmatch(options.source):
            name, other = given["name"], await lookup.volume_named(client, given["name"])
            index = int(given["index"] or volume_snapshots.source_index(snapshots, name, index))
            source = BackupSource(volume.domain, name, index, other.volume if other else None, True)
        moment_s = options.moment.timestamp() if options.moment else None
        return source, listing.choose_own(
            caller, snapshots, source, repository, options.snapshot_id, moment_s
        )

    async def _choose_automatic(
        self, status: VolumeStatus
    ) -> tuple[BackupSource, VolumeBackupSummary]:
        options, index, target = self.options, self.options.index, status.volume
        if given := _SOURCE.fullmatch(options.source):
            status = await lookup.find(self.client, given["name"], _CAUSE)
            if status.volume.domain != target.domain:
                raise conflict(f"--from: volume {given['name']} is not in domain {target.domain}")
            is_per_instance = any(each.index for each in status.volume.folders)
            index = int(given["index"] or (index if is_per_instance else 0))
        volume = status.volume
        source = BackupSource(volume.domain, volume.name, index, volume)
        backups = await listing.automatic_backups(self.caller, self.client, status, index)
        moment_s = options.moment.timestamp() if options.moment else None
        cell_id = "" if options.new_name else locations.directory_cell(target, options.index)
        chosen, newer = volume_recovery.choose_automatic(
            backups, source, options.snapshot_id, moment_s, cell_id
        )
        backup = listing.automatic_summary(chosen, volume)
        if newer is not None:
            local = listing.automatic_summary(newer, volume).describe(self.caller)
            self.caller.warn(f"{local} is newer than the off-site ones. To use it, add --to now")
            self._confirm(f"Restore {backup.describe(self.caller)}?")
        return source, backup

    async def _restore_beside(
        self, volume: Volume, name: str, source: BackupSource, backup: VolumeBackupSummary
    ) -> None:
        client = self.client
        new = await client.volumes.create(name, volume.size_mb, domain=volume.domain, cause=_CAUSE)
        if new.folders:  # a concurrent request has created it
            raise _exists(name)
        try:
            await self._fill(new, 0, source, backup)
        except DomainError as error:
            await client.volumes.remove(name, accept_loss=True, cause=_CAUSE)
            why = f"volume {name} was not created: {error.message}"
            raise DeployError(error.reason, why, getattr(error, "details", ())) from None
        self.caller.note(
            f"volume {name} has the data of {source.full_name} as of {backup.moment(self.caller)}"
        )

    async def _restore_in_place(
        self, status: VolumeStatus, source: BackupSource, backup: VolumeBackupSummary
    ) -> None:
        caller, volume, index = self.caller, status.volume, self.options.index
        way_back = await self._protect_files(status, backup)
        await self._fill(volume, index, source, backup)
        caller.note(f"volume {name_of(self.name, index)} is restored to {backup.moment(caller)}")
        if way_back:
            flag = f" --index {index}" if index else ""
            caller.note(f"To get the replaced files back within a week: {way_back}{flag}")
        await report_way_back(caller, self.client, volume.name, volume.provenance.revision + 1)
        for name in await lookup.paused_backups(self.client, volume, index):
            resume = f"diegod task schedule resume {name}"
            caller.note(f"the volume's backups are paused. To resume them: {resume}")

    async def _protect_files(self, status: VolumeStatus, backup: VolumeBackupSummary) -> str:
        """Back up files that are not set aside, and return the command that restores them.

        If there can be no copy, ask for confirmation.
        """
        volume, index = status.volume, self.options.index
        if (folder := _filled_directory(volume, index)) is None:
            return ""
        is_capable = folder.cell_id in await _capable_cells(self.client)
        if is_capable and not (backup.path or volume.driver or volume.disposable):
            return ""  # the BBS sets the directory aside
        if backup.path and status.gets_local_backups:
            try:
                taken = await listing.back_up(self.client, status, index)
            except DomainError as error:
                if not self.options.accepts_loss:
                    why = f"the present files could not be backed up: {error.message}"
                    fix = "To replace them without a copy, add --yes"
                    raise DeployError(error.reason, f"nothing was restored: {why}. {fix}") from None
            else:
                return f"{_CAUSE} {volume.name} --snapshot {taken.short_id}"
        what = f"{backup.path or 'the files'} of volume {name_of(volume.name, index)}"
        self.caller.warn(f"warning: {what} will be replaced without a copy. --as NEW avoids that")
        self._confirm("Restore the backup?")
        return ""

    async def _fill(
        self, volume: Volume, index: int, source: BackupSource, backup: VolumeBackupSummary
    ) -> None:
        caller, client, old = self.caller, self.client, _filled_directory(volume, index)
        if (refill := await self._refill_for(volume, index, source, backup)) is None:
            await self._swap_files(volume, index, backup)
            return
        await request_refill(client, volume, index, refill, self._repository, "restore")
        try:
            if refill.task_guid:
                await repositories.task_output(caller, client, refill.task_guid)
        except DeployError:
            if old is not None:  # it is usable again when the cell has cancelled the refill
                await wait_for_refill(caller, client, volume.name, index)
            raise
        new = await wait_for_refill(caller, client, volume.name, index)
        if old is not None and new.folder_id == old.folder_id:
            why = f"volume {name_of(volume.name, index)} is unchanged: {new.restore_problem}"
            raise DeployError(Reason.FAILED, why)

    async def _refill_for(
        self, volume: Volume, index: int, source: BackupSource, backup: VolumeBackupSummary
    ) -> VolumeRefill | None:
        """Return the request that restores into a new directory, or None if that cannot work."""
        options, is_own = self.options, self._repository is not None
        refill = VolumeRefill(snapshot_id=backup.id)
        refill.replace = _filled_directory(volume, index) is not None
        if volume.driver or (backup.path and refill.replace):
            return None
        is_chosen = bool(options.snapshot_id or options.moment)
        refill.new_generation = is_chosen and not (backup.cell_id or is_own)
        if refill.replace and (is_own or not options.source):
            return refill
        refill.source, refill.source_index = source.name, source.index
        capable = await _capable_cells(self.client)
        required = self._cell_id or backup.cell_id or locations.directory_cell(volume, index)
        preferred = locations.directory_cell(source.volume or Volume(), source.index)
        cell_ids = [required] if required else [preferred, *capable]
        refill.cell_id = next((each for each in cell_ids if each in capable), "")
        # For an unused volume, the scheduler chooses the cell, by `placed_with` and its replicas.
        is_first_use = is_own and not (options.new_name or locations.directory_of(volume, index))
        return refill if refill.cell_id and not is_first_use else None

    async def _swap_files(self, volume: Volume, index: int, backup: VolumeBackupSummary) -> None:
        """Restore with a task that mounts the volume. It can read only an own repository."""
        if self._repository is None:
            why = "it has a driver" if volume.driver else "its cell is missing or needs an upgrade"
            raise conflict(f"that backup cannot be restored into volume {volume.name}: {why}")
        task = volume_backups.restore(
            volume, self._repository, backup.id, index=index, only=backup.path or ""
        )
        task.task_guid = repositories.unique_guid(f"restore-{volume.name}")
        if self._cell_id:
            task.placement.cell_id = self._cell_id
        await repositories.fit_to_cells(self.client, task)
        await self.client.tasks.desire(task, cause=_CAUSE)
        await repositories.task_output(self.caller, self.client, task.task_guid)

    def _confirm(self, question: str) -> None:
        if not self.is_confirmed(question):
            raise DeployError(Reason.FAILED, "nothing was restored")


def _filled_directory(volume: Volume, index: int) -> VolumeFolder | None:
    folder = locations.directory_of(volume, index)
    return None if folder is None or folder.folder_id == locations.UNFILLED else folder


def _exists(name: str) -> DeployError:
    return DeployError(Reason.RESOURCE_EXISTS, f"--as: volume {name} exists. Choose another name")


async def _capable_cells(client: "Client") -> list[str]:
    """Return the cells that set replaced files aside, and can restore another volume's backup."""
    cells = (each.cell for each in await client.cells.list() if each.cell.state == Cell.PRESENT)
    return [each.cell_id for each in cells if {LOCAL_BACKUPS, VOLUME_REFILLS} <= {*each.features}]


async def _reject_archived(client: "Client", volume: Volume) -> None:
    secret = await lookup.database_secret(client, volume)
    if secret is not None and REPOSITORY_KEY in secret.keys:
        name = name_in(secret)
        command = short_command(Database(name=name, domain=volume.domain), "db restore")
        raise conflict(
            f"database {name} would replay the WAL in its own repository, and so undo a restore of "
            f"its volume. Use: {command} --to TIME --as NEW"
        )


async def _reject_unavailable(client: "Client", status: VolumeStatus, index: int) -> None:
    """Reject a directory that is lost, is being restored or is in use."""
    volume, folder = status.volume, locations.directory_of(status.volume, index)
    subject = f"volume {name_of(volume.name, index)}"
    if folder is not None and folder not in locations.intact_directories(status):
        raise conflict(
            f"the data of {subject} on {folder.cell_id} is unavailable. To restore it on another "
            f"cell: {locations.recover_command(volume, index)}"
        )
    if folder is not None and folder.HasField("refill") and not folder.refill.problem:
        raise conflict(f"{subject} {locations.refill_state(folder)}. Wait until that has finished")
    users = [f"task {guid}. Cancel it with: diegod task cancel {guid}" for guid in status.tasks]
    for guid in status.lrps:
        reply = await client.lrps.get(guid)
        if reply.instances or not reply.desired_lrp.stopped:
            users.append(f"LRP {guid}. Stop it with: diegod lrp stop {guid}")
    if users:
        beside = "To restore into a new volume instead, add --as NEW"
        raise conflict(f"volume {volume.name} is in use by {users[0]}", [beside])
