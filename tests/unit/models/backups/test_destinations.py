"""The addresses of restic's manual are accepted, and each repository has its own password."""

import random

import pytest

from diegod.models.backups.destination_rules import destination_problems
from diegod.models.backups.destinations import cluster_repository, domain_repository
from diegod.models.backups.sftp_address import sftp_server
from diegod.v1.backup_pb2 import BackupDestination

VALID = [
    "/srv/restic repo",
    "sftp:user@host:/srv/restic-repo",
    "sftp:user@domain@host:repo",
    "sftp://user@[::1]:2222//srv/restic-repo",
    "rest:https://user:pass@example.com:8000/my_backup_repo/",
    "rest:http://localhost:8000",
    "s3:s3.example.com/bucket_name",
    "s3:http://localhost:9000/restic/prod",
]


def fields_with_problems(address, **fields):
    return {
        each.path for each in destination_problems(BackupDestination(address=address, **fields))
    }


@pytest.mark.parametrize("address", VALID)
def test_valid_repository_address_is_accepted(address):
    assert "repository" not in fields_with_problems(address)


@pytest.mark.parametrize(
    "address",
    [
        "",
        "/",
        "backups",
        "/a/../b",
        "/a\n",
        "rclone:a:b",
        "sftp:host:/a",
        "s3://bucket/a",
        "s3:host",
    ],
)
def test_invalid_repository_address_is_rejected(address):
    assert "repository" in fields_with_problems(address)


def test_credentials_are_required_and_other_variables_are_rejected():
    assert fields_with_problems("s3:host/bucket") == {"environment"}
    assert fields_with_problems("sftp:user@host:/a") == {"ssh_key", "ssh_known_hosts"}
    assert fields_with_problems("/a", environment=["RESTIC_PASSWORD_COMMAND=id"]) == {"environment"}


def test_accepted_sftp_address_cannot_inject_ssh_options():
    randomness = random.Random(1)
    for _ in range(2000):
        address = randomness.choice(VALID)
        at = randomness.randrange(len(address))
        address = address[:at] + randomness.choice("- \n'\",%:@/[٣") + address[at:]
        if "repository" not in fields_with_problems(address) and (server := sftp_server(address)):
            assert not server.host.startswith("-")
            assert set(" \n'\",%").isdisjoint(server.user + server.host)


def test_each_repository_has_its_own_address_and_password():
    destination = BackupDestination(address="/backups/", password="secret")
    found = [domain_repository(destination, each) for each in ("shop", "cluster", "..")]
    found.append(cluster_repository(destination))
    names = ["domain-shop", "domain-cluster", "domain-..", "cluster"]
    assert [each.address for each in found] == [f"/backups/{name}" for name in names]
    assert len({each.password for each in found}) == 4
    # From openssl dgst -sha256 -hmac. Existing repositories depend on this value.
    assert found[0].password == "1a1bc9acef89812baf9d849b03df162466bdbdaf8d962087c2ccf6f8c0582e3e"
