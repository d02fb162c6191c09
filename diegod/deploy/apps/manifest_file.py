"""Finds and reads a Cloud Foundry manifest, with the values of its variables."""

from collections.abc import Sequence
from dataclasses import dataclass
from os.path import realpath, relpath
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.deploy.error_pages import read_error_page
from diegod.models import limits
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.v1.app_pb2 import ManifestFile
from diegod.world.text_files import TextError, optional_text, read_text

if TYPE_CHECKING:
    from diegod.specs.apps.manifest import CloudFoundryManifest

_NAMES = ("manifest.yml", "manifest.yaml")


@dataclass(frozen=True)
class ManifestOptions:
    manifest: Path | None = None  # None: manifest.yml, if it exists
    no_manifest: bool = False
    var: Sequence[str] = ()  # NAME=VALUE
    vars_file: Sequence[Path] = ()

    def path(self, directory: Path) -> Path | None:
        if self.no_manifest and self.manifest:
            raise DeployError(
                Reason.INVALID_REQUEST, "--manifest cannot be used with --no-manifest"
            )
        found = (directory / name for name in _NAMES if (directory / name).is_file())
        return None if self.no_manifest else self.manifest or next(found, None)

    def file_name(self, directory: Path) -> str:
        """Return `ManifestFile.name`, which is the same in every checkout."""
        name = relpath(self.manifest, directory) if self.manifest else "-" * self.no_manifest
        return "" if name in _NAMES else name

    def read(self, path: Path, record: ManifestFile | None = None) -> "CloudFoundryManifest":
        """`record` receives the files that are needed to read the manifest again."""
        from diegod.specs.apps.manifest import read_manifest  # slow to import

        file = ManifestFile() if record is None else record

        def read_page(name: str) -> str:
            file.error_pages[name] = _read_page(path.parent, name)
            return file.error_pages[name]

        text = read_app_file(path)
        manifest = read_manifest(text, str(path), self.variables(), read_page)
        if manifest.applications and not manifest.errors:
            file.text = text
        return manifest

    def variables(self) -> dict[str, str]:
        variables: dict[str, str] = {}
        for path in self.vars_file:
            variables |= _read_variables(path)
        for text in self.var:
            name, equals, variables[name] = text.partition("=")
            if not equals:
                raise DeployError(Reason.INVALID_REQUEST, f'--var: "{text}" is not NAME=VALUE')
        return variables


def is_manifest(path: Path) -> bool:
    """Whether this file is a manifest, and not a spec file. A pipe can be read only once."""
    from diegod.specs.apps.manifest import read_manifest  # slow to import

    text = optional_text(path, limits.APP_FILE_BYTES_MAX) if path.is_file() else None
    return text is not None and read_manifest(text).is_cloud_foundry


def read_app_file(path: Path) -> str:
    """Return the text of a manifest, a file of variables or a Procfile. Raises DeployError."""
    try:
        return read_text(path, limits.APP_FILE_BYTES_MAX)
    except TextError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"{path}:{error.line}: {error.message}") from None
    except OSError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"cannot read {path}: {error.strerror}") from None


def _read_variables(path: Path) -> dict[str, str]:
    from diegod.specs.apps.manifest_variables import read_variables
    from diegod.specs.nodes import DocumentError

    try:
        return read_variables(read_app_file(path))
    except DocumentError as error:
        raise DeployError(Reason.INVALID_REQUEST, f"{path}:{error.line}: {error.message}") from None


def _read_page(directory: Path, name: str) -> str:
    """Read an error page from the manifest's directory.

    The routers publish the page, so a manifest must not select any other file of the client.
    """
    if not Path(realpath(directory / name)).is_relative_to(realpath(directory)):
        raise ValueError(f"{name} is outside the manifest's directory: copy it there")
    return read_error_page(directory / name)
