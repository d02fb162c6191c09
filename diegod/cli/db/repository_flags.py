"""The flags that give a PostgreSQL database its own repository."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.backup.destination_flags import DestinationFlags
from diegod.cli.db.host_keys import all_host_keys
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.specs.databases.repositories import LOCAL, address_problem
from diegod.v1.backup_pb2 import BackupDestination


@dataclass(frozen=True)
class DatabaseRepositoryFlags(DestinationFlags):
    env_file: Annotated[
        Path | None,
        typer.Option(
            "--env-file",
            metavar="FILE",
            help="For S3: a file that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
        ),
    ] = None
    address: Annotated[
        str,
        typer.Option(
            "--repository",
            metavar="ADDRESS",
            help="Where PostgreSQL archives its changes: s3:HOST/BUCKET[/PATH], "
            "sftp:USER@HOST:/PATH, or local for its volume (default: unchanged, or local).",
        ),
    ] = ""

    def repository(self, environ: Mapping[str, str]) -> BackupDestination | None:
        if self.address in ("", LOCAL):
            if self.env_file or self.ssh_key or self.known_hosts or self.cacert:
                raise CliError("credentials need --repository with an S3 or SFTP address", USAGE)
            return BackupDestination(address=LOCAL) if self.address else None
        if why := address_problem(self.address):
            raise CliError(f"--repository {why}", USAGE)
        repository = self.destination(self.address, environ)
        repository.ssh_known_hosts = all_host_keys(repository)
        return repository
