"""`diegod image import`: uploads an image archive into the cluster, without a registry."""

import shlex
import sys
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import IO, TYPE_CHECKING, Annotated, cast

import typer

from diegod.cli.image.group import app
from diegod.cli.image.imported import imported_view
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.meter import Meter
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.client.image_archives import ArchiveError
from diegod.deploy.images.importing import import_archive
from diegod.v1.imported_image_pb2 import ImportedImage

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
    try:
        with session.meter as meter, _source(file, meter) as source:
            records = await import_archive(
                session,
                source,
                name,
                "diegod image import",
                command=shlex.split(command),
                wait=wait,
                domain=domain,
            )
    except (ArchiveError, ValueError) as error:
        raise CliError(f"{file}: {error}", USAGE) from None
    print_imported(session, records)


def print_imported(session: Session, records: list[ImportedImage]) -> None:
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, imported_view(session.clock.wall()), records)


_MB = 1_000_000


def _source(file: str, meter: Meter) -> AbstractContextManager[IO[bytes]]:
    if file != "-":
        return Path(file).open("rb")
    given = sys.stdin.buffer
    return nullcontext(given if given.seekable() else cast(IO[bytes], _MeteredPipe(given, meter)))


class _MeteredPipe:
    """Shows how much has been read from a pipe."""

    def __init__(self, source: IO[bytes], meter: Meter) -> None:
        self._source, self._meter, self._size = source, meter, 0

    def seekable(self) -> bool:
        return False

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._size += len(data)
        self._meter.show(f"{self._size // _MB} MB read")
        return data
