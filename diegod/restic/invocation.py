"""Builds restic's options and environment. Credentials never appear in its arguments."""

import os
import shutil
from pathlib import Path

from diegod.models.backups.sftp_address import sftp_server
from diegod.restic.errors import ResticError, ResticFault
from diegod.v1.backup_pb2 import BackupDestination

_INHERITED = (
    *("PATH", "TMPDIR", "SSL_CERT_FILE", "SSL_CERT_DIR"),
    *("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"),
)
_SSH_CONFIG = """\
User {server.user}
Port {server.port}
IdentityFile "{key}"
IdentitiesOnly yes
UserKnownHostsFile "{known_hosts}"
GlobalKnownHostsFile /dev/null
StrictHostKeyChecking yes
BatchMode yes
LogLevel ERROR
ConnectTimeout 15
ServerAliveInterval 30
ServerAliveCountMax 10
"""


def environment_for(repository: BackupDestination) -> dict[str, str]:
    return {
        **{name: value for name, value in os.environ.items() if name.upper() in _INHERITED},
        "GOMAXPROCS": "2",  # restic's memory grows with the number of CPUs that it uses
        **dict(each.split("=", 1) for each in repository.environment),
        "RESTIC_REPOSITORY": repository.address,
        "RESTIC_PASSWORD": repository.password,
    }


def command_for(repository: BackupDestination, private: Path, cache: Path | None) -> list[str]:
    """Return restic with its global options, and write the files that they name into `private`."""
    # systemd does not stop the children of a killed cell agent. SIGINT makes restic unlock.
    command = ["setpriv", "--pdeathsig", "INT"] if shutil.which("setpriv") else []
    command.append(_program("restic", "restic"))
    command += ["--cache-dir", str(cache), "--cleanup-cache"] if cache else ["--no-cache"]
    if repository.ca_certificate:
        command += ["--cacert", _write(private / "ca.crt", repository.ca_certificate)]
    if server := sftp_server(repository.address):
        _program("ssh", "openssh-client")
        key = _write(private / "key", repository.ssh_key)
        known_hosts = _write(private / "known_hosts", repository.ssh_known_hosts)
        text = _SSH_CONFIG.format(server=server, key=key, known_hosts=known_hosts)
        config = _write(private / "ssh_config", text)
        command += ["-o", f"sftp.command=ssh -F '{config}' {server.host} -s sftp"]
    return command


def _program(name: str, package: str) -> str:
    if path := shutil.which(name):
        return path
    message = f"{name} is not installed. Run: apt install {package}"
    raise ResticError(message, ResticFault.NOT_INSTALLED)


def _write(path: Path, text: str) -> str:
    path.touch(0o600)
    path.write_text(text.strip() + "\n")
    return str(path)
