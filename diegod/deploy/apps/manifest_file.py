"""Finds and reads a Cloud Foundry manifest, with the values of its variables."""

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models import limits
from diegod.world.text_files import TextError, read_text

if TYPE_CHECKING:
    from diegod.specs.apps.manifest import CloudFoundryManifest

_NAMES = ("manifest.yml", "manifest.yaml")


@dataclass(frozen=True)
class ManifestFlags:
    manifest: Annotated[
        Path | None,
        typer.Option(
            "-f",
            "--manifest",
            metavar="FILE",
            help="Cloud Foundry manifest to read (default: DIR/manifest.yml, if it exists).",
        ),
    ] = None
    no_manifest: Annotated[
        bool, typer.Option("--no-manifest", help="Do not read manifest.yml.")
    ] = False
    var: Annotated[
        list[str] | None,
        typer.Option(
            "--var", metavar="NAME=VALUE", help="Value for ((NAME)) in the manifest (repeatable)."
        ),
    ] = None
    vars_file: Annotated[
        list[Path] | None,
        typer.Option(
            "--vars-file",
            metavar="FILE",
            help="YAML file with values for the manifest (repeatable). --var takes precedence.",
        ),
    ] = None

    def path(self, directory: Path) -> Path | None:
        if self.no_manifest and self.manifest:
            raise CliError("--manifest cannot be used with --no-manifest", USAGE)
        found = (directory / name for name in _NAMES if (directory / name).is_file())
        return None if self.no_manifest else self.manifest or next(found, None)

    def read(self, path: Path) -> "CloudFoundryManifest":
        from diegod.specs.apps.manifest import read_manifest  # slow to import

        return read_manifest(read_app_file(path), str(path), self._variables())

    def _variables(self) -> dict[str, str]:
        variables: dict[str, str] = {}
        for path in self.vars_file or ():
            variables |= _read_variables(path)
        for text in self.var or ():
            name, equals, variables[name] = text.partition("=")
            if not equals:
                raise CliError(f'--var: "{text}" is not NAME=VALUE', USAGE)
        return variables


def read_app_file(path: Path) -> str:
    """Return the text of a manifest, a file of variables or a Procfile. Raises CliError."""
    try:
        return read_text(path, limits.APP_FILE_BYTES_MAX)
    except TextError as error:
        raise CliError(f"{path}:{error.line}: {error.message}", USAGE) from None
    except OSError as error:
        raise CliError(f"cannot read {path}: {error.strerror}", USAGE) from None


def _read_variables(path: Path) -> dict[str, str]:
    from diegod.specs.apps.manifest_variables import read_variables
    from diegod.specs.nodes import DocumentError

    try:
        return read_variables(read_app_file(path))
    except DocumentError as error:
        raise CliError(f"{path}:{error.line}: {error.message}", USAGE) from None
