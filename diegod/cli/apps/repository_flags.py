"""The flags of `diegod app connect` that describe the repository."""

import posixpath
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, ClassVar

import typer

from diegod.cli.apps.manifest_flags import ManifestFlags
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.deploy.apps.manifest_file import read_app_file
from diegod.models import limits
from diegod.models.git.remotes import DEFAULT_BRANCH
from diegod.v1.git_pb2 import GitRemote, GitSource, GitStatusSettings
from diegod.world.text_files import TextError, decoded


@dataclass(frozen=True)
class RepositoryFlags:
    heading: ClassVar = "Repository"

    branch: Annotated[
        str,
        typer.Option(
            "--branch",
            metavar="NAME",
            help="Branch to deploy, or HEAD for the repository's default branch (default: "
            "unchanged, or HEAD).",
        ),
    ] = ""
    path: Annotated[
        str,
        typer.Option(
            "--path",
            metavar="DIR",
            help="Directory of the app in the repository (default: unchanged, or its root).",
        ),
    ] = ""
    host_key: Annotated[
        str,
        typer.Option(
            "--host-key",
            metavar="SHA256:HASH",
            help="Pin the SSH host key with this fingerprint (default: unchanged, or the keys that "
            "the server has now).",
        ),
    ] = ""
    token_stdin: Annotated[
        bool,
        typer.Option("--token-stdin", help="Read an access token for HTTPS from standard input."),
    ] = False
    ca_file: Annotated[
        Path | None,
        typer.Option("--ca-file", metavar="FILE", help="Also trust this CA certificate for HTTPS."),
    ] = None

    status_token_stdin: Annotated[
        bool,
        typer.Option(
            "--status-token-stdin",
            help="Read a token from standard input, with which the cluster posts each commit's "
            "status to GitHub, GitLab or Gitea.",
        ),
    ] = False
    server_url: Annotated[
        str,
        typer.Option(
            "--server-url",
            metavar="URL",
            help="Web address of the Git server, for statuses, if it has a port or a path that the "
            "repository's URL does not show.",
        ),
    ] = ""
    no_status: Annotated[
        bool, typer.Option("--no-status", help="Stop posting statuses, and delete their token.")
    ] = False

    def remote(self, url: str) -> GitRemote:
        if self.host_key and url.startswith("https://"):
            raise CliError("--host-key applies only to an SSH URL", USAGE)
        if self.token_stdin and self.status_token_stdin:
            raise CliError(
                "pass --status-token-stdin in a second command, with its own token", USAGE
            )
        ca_pem = (read_app_file(self.ca_file) or "\n") if self.ca_file else ""
        token = _read_token("--token-stdin") if self.token_stdin else ""
        return GitRemote(url=url, token=token, ca_pem=ca_pem)

    def statuses(self) -> GitStatusSettings:
        if self.no_status and (self.status_token_stdin or self.server_url):
            raise CliError("--no-status cannot be used with the other flags for statuses", USAGE)
        token = _read_token("--status-token-stdin") if self.status_token_stdin else ""
        return GitStatusSettings(token=token, server_url=self.server_url.strip().rstrip("/"))

    def apply(self, source: GitSource, flags: ManifestFlags) -> None:
        branch = self.branch.removeprefix("refs/heads/") or source.branch
        source.branch = "" if self.branch == DEFAULT_BRANCH else branch
        if self.path:
            path = posixpath.normpath(self.path.replace("\\", "/").strip("/"))
            source.path = "" if path == "." else path
        if flags.manifest and flags.no_manifest:
            raise CliError("--manifest cannot be used with --no-manifest", USAGE)
        if flags.manifest or flags.no_manifest:
            source.manifest = flags.manifest.as_posix() if flags.manifest else ""
            source.no_manifest = flags.no_manifest
        source.variables.update(flags.options().variables())


def _read_token(flag: str) -> str:
    try:
        if sys.stdin.isatty():
            token = str(typer.prompt("Token", hide_input=True, err=True))
        else:
            token = decoded(sys.stdin.buffer.read(limits.GIT_REMOTE_BYTES_MAX))
    except TextError as error:
        raise CliError(f"{flag}: {error.message}", USAGE) from None
    if not token.strip():
        raise CliError(f"{flag}: the standard input is empty", USAGE)
    return token.strip()
