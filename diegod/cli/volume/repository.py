"""The options that select a volume's own repository."""

from typing import Annotated

import typer

SecretOption = Annotated[
    str,
    typer.Option(
        "--repository",
        metavar="SECRET",
        help="Secret that contains RESTIC_REPOSITORY and RESTIC_PASSWORD. Without it, the "
        "command uses the automatic backups.",
    ),
]
FolderOption = Annotated[
    str,
    typer.Option(
        "--folder",
        metavar="FOLDER",
        help="Use the restic repository in this host directory, by its name in "
        "[cell.volumes.host].",
    ),
]
