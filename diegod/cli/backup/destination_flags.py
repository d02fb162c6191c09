"""Builds a backup destination from a repository's address and the files with its credentials."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated
from urllib.parse import quote

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.backups.destination_rules import destination_problems
from diegod.models.backups.sftp_address import SftpServer, sftp_server
from diegod.models.limits import BACKUP_DESTINATION_BYTES_MAX
from diegod.security.ssh_keys import has_passphrase
from diegod.specs.env_files import read_environment
from diegod.v1.backup_pb2 import BackupDestination
from diegod.world.programs import run_program
from diegod.world.text_files import TextError, read_text

RepositoryArgument = Annotated[
    str,
    typer.Argument(
        metavar="REPOSITORY",
        help="A directory that all machines mount, sftp:USER@HOST:/PATH, s3:HOST/BUCKET[/PATH] or "
        "rest:https://HOST/[PATH].",
    ),
]


@dataclass(frozen=True)
class DestinationFlags:
    env_file: Annotated[
        Path | None,
        typer.Option(
            "--env-file",
            metavar="FILE",
            help="File with NAME=VALUE lines: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for S3, "
            "or RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD for REST.",
        ),
    ] = None
    ssh_key: Annotated[
        Path | None,
        typer.Option(
            "--ssh-key", metavar="FILE", help="For SFTP: a private key without a passphrase."
        ),
    ] = None
    known_hosts: Annotated[
        Path | None,
        typer.Option(
            "--known-hosts",
            metavar="FILE",
            help="For SFTP: the file with the server's host key (default: ~/.ssh/known_hosts).",
        ),
    ] = None
    cacert: Annotated[
        Path | None,
        typer.Option(
            "--cacert",
            metavar="FILE",
            help="For HTTPS: the certificate of the server's CA (default: the system's CAs).",
        ),
    ] = None

    def destination(self, address: str, environ: Mapping[str, str]) -> BackupDestination:
        variables = self._variables(environ)
        address = address.strip().removeprefix("local:").rstrip("/")
        if address.startswith("rest:") and "RESTIC_REST_USERNAME" in variables:
            # restic reads these variables only from version 0.16.1.
            names = ("RESTIC_REST_USERNAME", "RESTIC_REST_PASSWORD")
            login = ":".join(quote(variables.pop(name, ""), safe="") for name in names)
            address = address.replace("://", f"://{login}@", 1)
        server = sftp_server(address)
        destination = BackupDestination(
            address=address,
            environment=[f"{name}={value}" for name, value in sorted(variables.items())],
            ssh_key=_read(self.ssh_key),
            ssh_known_hosts=self._host_keys(server) if server else "",
            ca_certificate=_read(self.cacert),
        )
        if problems := [*map(str, destination_problems(destination))]:
            raise CliError("nothing was changed", USAGE, problems)
        if has_passphrase(destination.ssh_key):
            raise CliError(
                f"{self.ssh_key} has a passphrase. Create a key only for backups: "
                "ssh-keygen -t ed25519 -N '' -f backup-key",
                USAGE,
            )
        return destination

    def _variables(self, environ: Mapping[str, str]) -> dict[str, str]:
        variables, problems = read_environment(_read(self.env_file), environ)
        if problems:
            lines = [f"{self.env_file}:{each.line}: {each.message}" for each in problems]
            raise CliError("nothing was changed", USAGE, lines)
        return variables

    def _host_keys(self, server: SftpServer) -> str:
        file = self.known_hosts or Path.home() / ".ssh/known_hosts"
        name = server.host if server.port == 22 else f"[{server.host}]:{server.port}"
        command = ["ssh-keygen", "-F", name, "-f", str(file)]
        try:
            found = run_program(command, 60.0)
        except FileNotFoundError:
            raise CliError("ssh-keygen is not installed. Run: apt install openssh-client") from None
        if lines := [each for each in found.text.splitlines() if not each.startswith("#")]:
            return "\n".join(lines)
        raise CliError(
            f"{file} has no host key for {name}. Connect once and check the fingerprint: "
            f"ssh -p {server.port} {server.user}@{server.host}",
            USAGE,
        )


def _read(path: Path | None) -> str:
    try:
        return read_text(path, BACKUP_DESTINATION_BYTES_MAX) if path else ""
    except TextError as error:
        raise CliError(f"{path}:{error.line}: {error.message}", USAGE) from None
    except OSError as error:
        raise CliError(f"cannot read {path}: {error.strerror}", USAGE) from None
