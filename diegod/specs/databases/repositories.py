"""Translates the address and credentials of a database's own repository for pgBackRest."""

import json
import re
from collections.abc import Iterator
from urllib.parse import urlsplit

from diegod.models.backups.destination_rules import destination_problems
from diegod.models.backups.sftp_address import sftp_server
from diegod.v1.backup_pb2 import BackupDestination

#: The address of the repository in the database's volume.
LOCAL = "local"
#: AWS, Backblaze, Wasabi, Scaleway and OVH have the region in the host name.
_REGION = re.compile(
    r"s3[.-](?:dualstack\.)?([a-z]{2}-[a-z0-9-]+|\w+(?=(?:\.\w+)?\.cloud\.ovh\.))\."
)


def address_problem(address: str) -> str:
    """Return why pgBackRest cannot use an address, although restic could."""
    if not address.startswith(("s3:", "sftp:")):
        return "must be local, s3:HOST/BUCKET[/PATH] or sftp:USER@HOST:/PATH"
    if address.startswith("s3:http://"):
        return "must use HTTPS. For a private CA, add --cacert FILE"
    if re.match(r"s3:(https://)?[^/]+/[^/]*\.", address):
        return "must have a bucket without a dot in its name, because pgBackRest rejects those"
    if sftp_server(address) and not _sftp_path(address).startswith("/"):
        return "needs an absolute path, as in sftp:USER@HOST:/PATH or sftp://USER@HOST:PORT//PATH"
    return ""


def repository_problems(repository: BackupDestination) -> Iterator[str]:
    if why := address_problem(repository.address):
        yield f"repository: {why}"
        return
    yield from map(str, destination_problems(repository))
    if any(each.startswith(("HTTP_PROXY=", "HTTPS_PROXY=")) for each in repository.environment):
        yield "environment: a database cannot reach its repository through a proxy"


def repository_warnings(repository: BackupDestination) -> Iterator[str]:
    """Yield the problems that a check of the repository cannot detect."""
    if any(each.startswith("AWS_SESSION_TOKEN=") for each in repository.environment):
        yield (
            "AWS_SESSION_TOKEN expires, usually within hours, and archiving then stops. "
            "Repeat --repository with the access key of an IAM user"
        )
    if re.match(r"s3:(https://)?[^/]+\.backblazeb2\.com[:/]", repository.address):
        yield (
            "by default, B2 retains and bills each deleted or replaced file, so the archive grows "
            'without limit. Set the bucket\'s lifecycle to "Keep only the last version of the file"'
        )


def failure_hints(repository: BackupDestination) -> Iterator[str]:
    """Yield what to compare after a failed check."""
    if server := sftp_server(repository.address):
        scan = f"ssh-keyscan -p {server.port} {server.host}"
        yield f"If a host key does not match, compare --known-hosts with: {scan}"
    else:
        region = _s3_options(repository)["s3-region"]
        yield f"If the bucket's region is not {region}, set AWS_DEFAULT_REGION in --env-file"


def repository_settings(repository: BackupDestination) -> bytes:
    """Return the value for the secret: pgBackRest's options, and those that name a file."""
    if server := sftp_server(repository.address):
        options = {
            "type": "sftp",
            "path": _sftp_path(repository.address),
            "sftp-host": server.host,
            "sftp-host-port": str(server.port),
            "sftp-host-user": server.user,
            "sftp-host-key-check-type": "strict",
            "sftp-host-key-hash-type": "sha256",
        }
        files = {
            "sftp-private-key-file": repository.ssh_key,
            "sftp-known-host": repository.ssh_known_hosts,
        }
    else:
        options = _s3_options(repository)
        files = {"storage-ca-file": repository.ca_certificate} if repository.ca_certificate else {}
    return json.dumps({"address": repository.address, "options": options, "files": files}).encode()


def _sftp_path(address: str) -> str:
    return address.split("/", 3)[3] if address.startswith("sftp://") else address.split(":", 2)[2]


def _s3_options(repository: BackupDestination) -> dict[str, str]:
    url = urlsplit("//" + repository.address.removeprefix("s3:").removeprefix("https://"))
    bucket, _, path = url.path[1:].partition("/")
    variables = dict(each.split("=", 1) for each in repository.environment)
    named = _REGION.match(url.netloc)
    region = variables.get("AWS_DEFAULT_REGION") or variables.get("AWS_REGION")
    region = region or (named[1] if named else "us-east-1")
    is_global = url.netloc == "s3.amazonaws.com"  # pgBackRest follows no redirect
    options = {
        "type": "s3",
        "path": f"/{path}",
        "s3-endpoint": f"s3.{region}.amazonaws.com" if is_global else url.netloc,
        "s3-bucket": bucket,
        "s3-region": region,
        "s3-uri-style": "path",
        "s3-key": variables["AWS_ACCESS_KEY_ID"],
        "s3-key-secret": variables["AWS_SECRET_ACCESS_KEY"],
    }
    if token := variables.get("AWS_SESSION_TOKEN"):
        options["s3-token"] = token
    return options
