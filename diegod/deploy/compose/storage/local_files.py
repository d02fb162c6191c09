"""The deploy step for the files and directories of this machine that a project mounts.

`prepare_local_files` completes the definitions and stores nothing. `upload_layers` sends the files.
"""

import stat
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from diegod.client import file_layers
from diegod.client.file_layers import FileLayer, LayerEntry, LocalTree, PackingError
from diegod.client.sources.notes import list_paths
from diegod.client.sources.secret_files import is_own_secret_file
from diegod.deploy.caller import Caller
from diegod.deploy.compose.selected_project import check_errors
from diegod.deploy.lookup.workloads import present
from diegod.models.definitions.file_layers import DATABASE_MARKERS, ROOT, layer_references
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.admission import Work
from diegod.models.validation.mount_rules import clean_path, volume_mounts
from diegod.specs.apply_order import Document
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.project import SERVICE_TAG, ComposeProject
from diegod.specs.compose.service import ComposeService, ComposeVolume
from diegod.specs.compose.storage.bind_volumes import DeployedMounts, ServiceMount
from diegod.specs.compose.storage.host_paths import mount_host_path
from diegod.specs.compose.storage.mount_plan import FILE_NAME, Upload, plan_mounts
from diegod.v1.definition_pb2 import MountedFile
from diegod.v1.record_pb2 import Volume

if TYPE_CHECKING:
    from diegod.client import Client

_SQLITE_SUFFIXES = (".db", ".sqlite", ".sqlite3")

#: By digest: the local path, for messages, and its layer.
PackedLayers = dict[str, tuple[str, FileLayer]]


async def prepare_local_files(client: "Client", project: ComposeProject) -> PackedLayers:
    """Add the local mounts to the services' definitions. Raises DeployError."""
    if not any(service.local_mounts for service in project.services):
        return {}
    layers = add_local_mounts(project, await _deployed_mounts(client, project.name))
    check_errors(project.log, "nothing was stored")
    return layers


def add_local_mounts(project: ComposeProject, deployed: DeployedMounts) -> PackedLayers:
    """Pack the files, and add their mounts to the services' definitions."""
    layers = {}
    mounts = _without_host_paths((*project.services, *project.unselected), deployed)
    selected = {service.name for service in project.services}
    for upload in plan_mounts(mounts, deployed):
        upload.mounts[:] = [each for each in upload.mounts if each.service.name in selected]
        if not upload.mounts:
            continue
        layer = _pack(upload, project.name, has_data=upload.volume in deployed.used_volumes)
        layers[layer.digest] = upload.mounts[0].local.written, layer
        for each in upload.mounts:
            if upload.volume:
                each.mount.seed_layer = layer.digest
                volume = ComposeVolume(upload.volume, each.local.part.place, Volume.BIND_MOUNT)
                each.service.use_volume(volume)
            else:
                each.mount.layer = layer.digest
            each.service.definition.volume_mounts.append(each.mount)
    for service in project.services:
        for problem in volume_mounts("volume_mounts", service.definition.volume_mounts):
            why = f"{problem.path}: {problem.message}"
            service.log.add(service.fields.place, service.path, Conversion.REFUSED, why)
    return layers


async def upload_layers(
    caller: Caller,
    client: "Client",
    layers: PackedLayers,
    documents: Iterable[Document],
    cause: str,
) -> None:
    """Upload the layers that the documents use and the cluster lacks."""
    workloads = [each for each in documents if isinstance(each, Work)]
    used = {digest for each in workloads for _, digest in layer_references(each)}
    for name, layer in (each for digest, each in layers.items() if digest in used):
        sent: list[int] = []
        with caller.uploading(name) as report:
            try:
                await client.imported_images.add_layer(
                    layer, cause, partial(_record_progress, report, sent)
                )
            except PackingError as error:
                why = f"cannot upload {name}: {error}. Stop what writes to it, and deploy again"
                raise DeployError(Reason.FAILED, why) from None
        if sent:
            caller.note(f"{name} uploaded ({-(-sent[0] // 1000):,} kB)")


def _record_progress(
    report: Callable[[int, int], None], latest: list[int], sent: int, total: int
) -> None:
    latest[:] = [sent]
    report(sent, total)


async def _deployed_mounts(client: "Client", domain: str) -> DeployedMounts:
    volumes = [each.volume for each in await client.volumes.list()]
    volumes = [each for each in volumes if each.domain == domain and not each.removing]
    mounts = {}
    for lrp in await client.lrps.list(domain=domain):
        if reply := await present(client, lrp.process_guid):
            definition = reply.desired_lrp.definition
            for mount in definition.volume_mounts:
                mounts[definition.metric_tags.get(SERVICE_TAG, ""), clean_path(mount.path)] = mount
    used = {each.name for each in volumes if each.folders}
    host_paths = {mount.host_folder for mount in mounts.values()} | {
        offered.path
        for status in await client.cells.list()
        for offered in status.cell.host_folders
        if not offered.domains or domain in offered.domains
    }
    return DeployedMounts({each.name for each in volumes}, used, mounts, host_paths)


def _without_host_paths(
    services: Sequence[ComposeService], deployed: DeployedMounts
) -> list[ServiceMount]:
    """Return the local mounts, after converting already deployed host paths to host mounts.

    An absolute path in the project stays on the cell if the project may have data there.
    """
    for service in services:
        for mount in list(service.local_mounts):
            path = service.around.files.path(mount.part.place.folder, mount.written)
            if str(path) in deployed.host_paths and mount_host_path(
                service, mount.part, mount.field, mount.written, mount.target, mount.read_only
            ):
                service.local_mounts.remove(mount)
    return [(service, mount) for service in services for mount in service.local_mounts]


def _pack(upload: Upload, domain: str, *, has_data: bool) -> FileLayer:
    """Return an empty layer if the files cannot be sent. That changes nothing in a volume."""
    try:
        tree = _scan(upload)
        if tree.unreadable and not has_data:
            why = (
                f"cannot read {upload.source / tree.unreadable[0]}: permission denied. Run the "
                "command as a user who can read it, or move it away to deploy without its data"
            )
            _report(upload, Conversion.REFUSED, why)
            return file_layers.pack_layer((), domain)
        _report_contents(upload, tree, has_data=has_data)
        return file_layers.pack_layer(_entries(upload, tree), domain)
    except PackingError as error:
        if has_data:
            why = f"volume {upload.volume} is not updated: {error}"
            _report(upload, Conversion.CHANGED, why, breaking=True)
        else:
            hint = "mount a smaller part, or a directory of a cell by a path outside the project"
            is_too_large = isinstance(error, file_layers.LayerTooLargeError)
            _report(upload, Conversion.REFUSED, f"{error}: {hint}" if is_too_large else str(error))
        return file_layers.pack_layer((), domain)


def _scan(upload: Upload) -> LocalTree:
    if upload.is_file:
        return file_layers.scan_file(upload.source, FILE_NAME)
    if not upload.source.exists():
        return LocalTree()
    tree = file_layers.scan_directory(upload.source, upload.excluded)
    files = (each for each in tree.entries if stat.S_ISREG(each.mode))
    if secrets := {each.name for each in files if is_own_secret_file(each.source)}:
        why = (
            f"diegod's own keys and backups are not uploaded: {list_paths(sorted(secrets))}. If "
            "the service needs such a file, use a secret, or mount the file itself"
        )
        _report(upload, Conversion.CHANGED, why)
    return replace(tree, entries=[each for each in tree.entries if each.name not in secrets])


def _entries(upload: Upload, tree: LocalTree) -> Sequence[LayerEntry]:
    if upload.volume:
        return tree.entries
    entries = {each.name: file_layers.without_needless_owner(each) for each in tree.entries}
    if upload.config is not None and upload.is_file:
        entries[FILE_NAME] = _as_config(entries[FILE_NAME], upload.config)
    # A backend cannot create a mount point in a read-only mount.
    for name, is_file in sorted(upload.mount_points.items()):
        for parent in map(str, reversed(PurePosixPath(name).parents)):
            entry = entries.setdefault(parent, LayerEntry(parent, stat.S_IFDIR | 0o755))
            if not stat.S_ISDIR(entry.mode):
                break
        else:
            mode = stat.S_IFREG | 0o644 if is_file else stat.S_IFDIR | 0o755
            entries.setdefault(name, LayerEntry(name, mode))
    return list(entries.values())


def _as_config(entry: LayerEntry, config: MountedFile) -> LayerEntry:
    """Apply a config's permissions. It is readable by all users unless it sets a mode."""
    default = 0o555 if entry.mode & stat.S_IXUSR else 0o444
    uid, _, gid = config.owner.partition(":")
    mode = int(config.mode, 8) if config.mode else default
    return replace(entry, mode=stat.S_IFREG | mode, uid=int(uid or 0), gid=int(gid or 0))


def _report_contents(upload: Upload, tree: LocalTree, *, has_data: bool) -> None:
    if tree.skipped:
        why = f"sockets, pipes and devices are not uploaded, such as {tree.skipped[0]}"
        _report(upload, Conversion.CHANGED, why)
    if tree.unreadable:
        path = upload.source / tree.unreadable[0]
        why = f"{path} is not readable, so volume {upload.volume} retains what it has there"
        _report(upload, Conversion.CHANGED, why)
    if not upload.volume:
        return
    paths = [
        upload.source if upload.is_file else upload.source / each.name
        for each in tree.entries
        if each.name != ROOT and (upload.is_file or _may_be_database(each.name))
    ]
    for path in paths:
        if path.name == "postmaster.pid" and not has_data:
            why = (
                f"PostgreSQL appears to be running in {path.parent}, so a copy could be corrupt: "
                "stop it cleanly first"
            )
            _report(upload, Conversion.CHANGED, why, breaking=True)
    databases = [path.parent for path in paths if path.name in DATABASE_MARKERS]
    databases += [path for path in paths if path.suffix in _SQLITE_SUFFIXES]
    if databases:
        why = (
            f"the database {min(databases)} is copied only once: later local changes to it are "
            f"not applied to volume {upload.volume}"
        )
        _report(upload, Conversion.CHANGED, why)


def _may_be_database(name: str) -> bool:
    last = name.rpartition("/")[2]
    return last in DATABASE_MARKERS or last.endswith((*_SQLITE_SUFFIXES, "postmaster.pid"))


def _report(upload: Upload, conversion: Conversion, why: str, *, breaking: bool = False) -> None:
    """Reports at the entry that mounts the outermost path."""
    first = min(upload.mounts, key=lambda each: len(each.local.source.parts))
    path = f"{first.service.path}.{first.local.field}"
    first.service.log.add(first.local.part.place, path, conversion, why, breaking=breaking)
