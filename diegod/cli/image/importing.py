"""`diegod image import`: uploads an image archive into the cluster, without a registry."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.image.group import app
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.images.importing import import_archive

if TYPE_CHECKING:
    pass


OwnerOption = Annotated[
    str,
    typer.Option(
        "--domain",
        "-d",
        metavar="NAME",
        help="Domain that owns the image name (default: all your domains).",
    ),
]


@verb(app, "import")
async def import_(
    session: Session,
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="Image archive, or - for standard input.")
    ],
    name: Annotated[
        str,
        typer.Option(
            "--name", metavar="NAME[:TAG]", help="Image name (default: the name in the archive)."
        ),
    ] = "",
    command: Annotated[
        str,
        typer.Option(
            "--cmd", metavar="WORDS", help="Default command, when importing a root file system."
        ),
    ] = "",
    wait: Annotated[
        bool,
        typer.Option(
            "--wait",
            help="Wait until a second cell has a copy, so that the image survives the loss of "
            "one cell.",
        ),
    ] = False,
    domain: OwnerOption = "",
) -> None:
    """Import an image into the cluster without a registry.

    FILE is the output of docker save or podman save, an OCI archive, or a tar file of a root file
    system, which requires --name. Two cells store the image. Layers that are already in the cluster
    are not uploaded again. Run the image with --image NAME.

    Examples:
        docker save app | diegod image import -
    """
    await import_archive(
        session, file, name, "diegod image import", command, wait=wait, domain=domain
    )
