"""Decides which apps a push deploys: the one in a directory, or those of a manifest."""

from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.client.sources.tree import is_java_archive
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.naming import directory_app_name, valid_app_name
from diegod.deploy.caller import Caller
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.bindings import BindingRequest
from diegod.specs.apps.config import AppConfigError
from diegod.specs.apps.declared_settings import all_mounts
from diegod.specs.apps.manifest_preview import adapt_to_preview, omit_other_bindings
from diegod.v1.app_pb2 import AppConfig, ManifestFile

if TYPE_CHECKING:
    from diegod.specs.apps.manifest import ManifestApp


@dataclass(frozen=True)
class PushTarget:
    name: str
    directory: Path  # or an executable jar
    manifest: AppConfig | None = None  # what the manifest specifies for it
    image: str = ""  # an image to run instead of a build
    buildpacks: tuple[str, ...] = ()
    is_named: bool = True  # --name is given, so the push can replace the app of another project
    private_files: tuple[Path, ...] = ()  # those of --manifest and --vars-file
    services: tuple[BindingRequest, ...] = ()
    is_renamed: bool = False  # --name is not the name in the manifest
    is_copy: bool = False  # the manifest names another app
    original: str = ""  # with another --name: the name that the app would have without it
    manifest_file: ManifestFile | None = None  # for the release's record
    has_source: bool = True  # False: `directory` is not read, as in a promotion
    siblings: tuple[str, ...] = ()  # the manifest's apps, which can declare the same database


def push_targets(
    caller: Caller, directory: Path, name: str, flags: ManifestOptions
) -> list[PushTarget]:
    """Report how the manifest is converted, and return its apps. Raises DeployError."""
    if not (directory.is_dir() or is_java_archive(directory)):
        raise DeployError(
            Reason.INVALID_REQUEST, f"{directory} is not a directory. To name the app, use --name"
        )
    path = flags.path(directory)
    file = ManifestFile(name=flags.file_name(directory), is_named=bool(name))
    entries = _entries(caller, path, flags, file) if path else []
    if path is None or not entries:
        chosen = valid_app_name(name or directory_app_name(directory))
        original = _original(name, "", directory)
        target = PushTarget(chosen, directory, is_named=bool(name), original=original)
        return [replace(target, manifest_file=file)]
    siblings = tuple(each.name for each in entries) if len(entries) > 1 else ()
    if name and siblings and not (entries := [each for each in entries if each.name == name]):
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"--name must select one of the applications in {path}: {', '.join(siblings)}",
        )
    targets = (entry_target(caller, x, name, _source_of(x, directory, path), file) for x in entries)
    private = tuple(filter(None, (flags.manifest, *flags.vars_file)))
    return [replace(each, private_files=private, siblings=siblings) for each in targets]


def _source_of(entry: "ManifestApp", directory: Path, manifest: Path) -> Path:
    """An app with an image has no source, so the manifest's directory identifies its project."""
    return directory if entry.path == "." and not entry.image else manifest.parent / entry.path


def _entries(
    caller: Caller, path: Path, flags: ManifestOptions, file: ManifestFile
) -> list["ManifestApp"]:
    manifest = flags.read(path, file)
    if not manifest.is_cloud_foundry:
        why = f"{path} is not a Cloud Foundry manifest, because it has no `applications`"
        if flags.manifest:
            raise DeployError(Reason.INVALID_REQUEST, why)
        caller.note(f"note: {why}. It is ignored")
    if manifest.errors:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was deployed", manifest.errors)
    for line in manifest.report_lines():
        caller.note(line)
    return list(manifest.applications)


def entry_target(
    caller: Caller, entry: "ManifestApp", name: str, directory: Path, file: ManifestFile
) -> PushTarget:
    """Adapt an entry of the manifest `file` to `name`, the value of --name. Raises DeployError."""
    config, file = deepcopy(entry.config), deepcopy(file)
    file.app_path = entry.path
    file.variables.update(entry.variables)  # not those of other apps, whose users can differ
    chosen = valid_app_name(name or entry.name or directory_app_name(directory))
    data = "volumes" if all_mounts(config) else "databases" if config.databases else ""
    if name and not entry.name and data:
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"the manifest does not specify which app owns its {data}. To use --name, add `name`",
        )
    if is_copy := bool(name) and entry.name not in ("", name):
        try:
            for note in adapt_to_preview(config, entry.name, name):
                caller.note(f"note: {note}")
        except AppConfigError as error:
            raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
    is_renamed = name not in ("", entry.name)
    for note in omit_other_bindings(config, name) if is_renamed else ():
        caller.note(f"note: {note}")
    return PushTarget(
        chosen,
        directory,
        config,
        entry.image,
        entry.buildpacks,
        is_named=bool(name),
        services=entry.services,
        is_renamed=is_renamed,
        is_copy=is_copy,
        original=_original(name, entry.name, directory),
        manifest_file=file,
    )


def _original(name: str, declared: str, directory: Path) -> str:
    with suppress(DeployError):  # --name also works in a directory that gives no name
        if name and name != (original := declared or directory_app_name(directory)):
            return original
    return ""
