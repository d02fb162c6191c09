"""The flags of `diegod push` that select a Cloud Foundry manifest and its variables."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, ClassVar

import typer

from diegod.deploy.apps.manifest_file import ManifestOptions

VarOption = Annotated[
    list[str] | None,
    typer.Option(
        "--var", metavar="NAME=VALUE", help="Value for ((NAME)) in the manifest (repeatable)."
    ),
]


@dataclass(frozen=True)
class ManifestFlags:
    heading: ClassVar = "Manifest"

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
    var: VarOption = None
    vars_file: Annotated[
        list[Path] | None,
        typer.Option(
            "--vars-file",
            metavar="FILE",
            help="YAML file with values for the manifest (repeatable). --var takes precedence.",
        ),
    ] = None

    def options(self) -> ManifestOptions:
        return ManifestOptions(
            self.manifest, self.no_manifest, self.var or (), self.vars_file or ()
        )
