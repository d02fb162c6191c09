"""Derives the repositories of a backup destination.

A destination has one restic repository for the cluster, and one for each domain's volumes. Each has
its own password, so a cell that has a domain's password cannot read any other repository.
"""

import hmac
import re

from diegod.v1.backup_pb2 import BackupDestination

CLUSTER_REPOSITORY = "cluster"
_URL_PASSWORD = re.compile(r"(://[^/:@\s]*:)\S*@")


def cluster_repository(destination: BackupDestination) -> BackupDestination:
    """Return the repository for the backups of the BBS database and of the images.

    The result contains the destination's main password, so only BBS members may receive it.
    """
    return _below(destination, CLUSTER_REPOSITORY, destination.password)


def domain_repository(destination: BackupDestination, domain: str) -> BackupDestination:
    name = f"domain-{domain}"
    password = hmac.digest(destination.password.encode(), name.encode(), "sha256").hex()
    return _below(destination, name, password)


def is_directory(destination: BackupDestination) -> bool:
    return destination.address.startswith("/")


def without_password(text: str) -> str:
    """Mask the password of each URL in an address or a message."""
    return _URL_PASSWORD.sub(r"\1***@", text)


def _below(destination: BackupDestination, name: str, password: str) -> BackupDestination:
    repository = BackupDestination()
    repository.CopyFrom(destination)
    repository.address = f"{destination.address.rstrip('/')}/{name}"
    repository.password = password
    return repository
