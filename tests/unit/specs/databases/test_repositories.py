"""The addresses of a database's own repository."""

import json

import pytest

from diegod.specs.databases.repositories import (
    failure_hints,
    repository_problems,
    repository_settings,
    repository_warnings,
)
from diegod.v1.backup_pb2 import BackupDestination

KEYS = ["AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=a=b"]


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        ("s3:s3.example.com/b", {"path": "/", "s3-bucket": "b", "s3-key-secret": "a=b"}),
        ("s3:s3.eu-west-1.example.com/b/c/d", {"path": "/c/d", "s3-region": "eu-west-1"}),
        ("s3:s3.gra.io.cloud.ovh.net/b/v1.0", {"path": "/v1.0", "s3-region": "gra"}),
        ("s3:s3.sbg.cloud.ovh.net/b", {"s3-region": "sbg"}),
        ("s3:s3.eu-west-par.io.cloud.ovh.net/b", {"s3-region": "eu-west-par"}),
        ("s3:s3.example.com/b", {"s3-region": "us-east-1"}),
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
        ("s3:https://example.com/backups.example.com/b", KEYS, "without a dot"),
        ("s3:example.com/b", [], "AWS_ACCESS_KEY_ID"),
        ("s3:example.com/b", [*KEYS, "HTTPS_PROXY=proxy"], "proxy"),
        ("s3:example.com/b", [*KEYS, "AWS_REGION=a\nb"], "control character"),
        ("sftp://me@host:23/relative", [], "absolute path"),
    ],
)
def test_an_unusable_repository_is_rejected(address, variables, why):
    (problem,) = repository_problems(BackupDestination(address=address, environment=variables))
    assert why in problem


@pytest.mark.parametrize(
    ("host", "variables", "named"),
    [
        ("s3.amazonaws.com", ["AWS_SESSION_TOKEN=t"], ["expires"]),
        ("s3.us-west-004.backblazeb2.com", [], ["lifecycle"]),
        ("s3.amazonaws.com", [], []),
    ],
)
def test_a_problem_that_appears_later_is_named_at_set_up(host, variables, named):
    repository = BackupDestination(address=f"s3:{host}/b", environment=[*KEYS, *variables])
    assert all(x in y for x, y in zip(named, repository_warnings(repository), strict=True))


def test_a_failed_check_names_the_assumed_region():
    (hint,) = failure_hints(BackupDestination(address="s3:example.com/b", environment=KEYS))
    assert "us-east-1, set AWS_DEFAULT_REGION" in hint
