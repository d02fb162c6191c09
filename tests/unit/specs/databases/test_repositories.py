"""The addresses of a database's own repository."""

import json

import pytest

from diegod.specs.databases.repositories import repository_problems, repository_settings
from diegod.v1.backup_pb2 import BackupDestination

KEYS = ["AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=a=b"]


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        ("s3:s3.example.com/b", {"path": "/", "s3-bucket": "b", "s3-key-secret": "a=b"}),
        ("s3:s3.eu-west-1.example.com/b/c/d", {"path": "/c/d", "s3-region": "eu-west-1"}),
        ("sftp:me@host:/srv/a:b", {"path": "/srv/a:b", "sftp-host-port": "22"}),
        ("sftp://me@[::1]:23//srv", {"path": "/srv", "sftp-host": "::1"}),
    ],
)
def test_an_address_becomes_options(address, expected):
    settings = repository_settings(BackupDestination(address=address, environment=KEYS))
    assert json.loads(settings)["options"].items() >= expected.items()


@pytest.mark.parametrize(
    ("address", "variables", "why"),
    [
        ("/mnt/backups", [], "must be local"),
        ("s3:http://example.com/b", KEYS, "HTTPS"),
        ("s3:example.com/b", [], "AWS_ACCESS_KEY_ID"),
        ("s3:example.com/b", [*KEYS, "HTTPS_PROXY=proxy"], "proxy"),
        ("s3:example.com/b", [*KEYS, "AWS_REGION=a\nb"], "control character"),
        ("sftp://me@host:23/relative", [], "absolute path"),
    ],
)
def test_an_unusable_repository_is_rejected(address, variables, why):
    (problem,) = repository_problems(BackupDestination(address=address, environment=variables))
    assert why in problem
