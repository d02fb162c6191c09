"""`diegod image build`: builds an image from a Dockerfile and imports it into the cluster."""

from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.image.group import app
from diegod.cli.image.importing import OwnerOption, print_imported
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.images.builders import BuildExtras, build_image, platform_flags
from diegod.deploy.images.importing import import_built
from diegod.models.definitions.image_reference import full_name


@verb(app, "build")
async def build(
    session: Session,
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="Build context directory.")],
    name: Annotated[
        str,
        typer.Option(
            "-t",
            "--tag",
            metavar="NAME[:TAG]",
            help="Image name and optional tag (default: the name of DIR).",
        ),
    ] = "",
    file: Annotated[
        Path | None,
        typer.Option(
            "-f", "--file", metavar="FILE", help="Path of the Dockerfile (default: DIR/Dockerfile)."
        ),
    ] = None,
    build_arg: Annotated[
        list[str] | None,
        typer.Option(
            "--build-arg",
            metavar="NAME=VALUE",
            help="Set a build-time variable for an ARG (repeatable).",
        ),
    ] = None,
    domain: OwnerOption = "",
) -> None:
    """Build an image from a Dockerfile and import it.

    Run the image with --image NAME; no registry is needed. The build uses buildah, or docker if
    buildah is not installed. Layers are cached on this machine for the next build. The image
    is built for the architecture of most cells.

    Examples:
        # Build the current directory, and run the image
        diegod image build . -t shop/web
        diegod lrp run web --image shop/web
        # Use another Dockerfile and a build argument
        diegod image build . -t shop/web:2 -f Dockerfile.prod --build-arg VERSION=2
    """
    name = name or folder.resolve().name.lower()
    if not full_name(name):
        raise CliError(
            f'"{name}" is not a valid image name. Specify one with -t [HOST/]NAME[:TAG]', USAGE
        )
    if not folder.is_dir():
        raise CliError(f"{folder}: no such directory", USAGE)
    async with session.client() as client:
        flags = platform_flags(each.cell for each in await client.cells.list())
    image = await build_image(
        session, folder, file, build_arg or [], extras=BuildExtras(flags=flags)
    )
    print_imported(session, await import_built(session, image, name, "diegod image build", domain))
