"""`machine init` rejects bad arguments before it connects, and uploads a complete source."""

import tarfile

import pytest

from diegod.cli.remote.source import pack_source


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("--apps-domain https://x_", "--apps-domain"),
        ("--acme-email nobody", "--acme-email"),
        ("--name Prod!", "Prod!"),
        ("--package missing.deb", "missing.deb"),
    ],
)
def test_bad_arguments_are_reported(run, arguments, named):
    result = run("machine", "init", "root@server", "--ssh", "false", *arguments.split())
    assert result.status == 2
    assert named in result.err


@pytest.mark.integration
def test_the_source_has_the_backends_and_the_lock_but_no_tests(tmp_path):
    pack_source(tmp_path / "source.tar.gz")
    with tarfile.open(tmp_path / "source.tar.gz") as archive:
        names = set(archive.getnames())
    assert names >= {"requirements.lock", "diegod/__init__.py", "packaging/deb/postinst"}
    assert "plugins/docker/diegod_docker/backend.py" in names
    assert not [each for each in names if "/tests/" in each or each.endswith(".pyc")]
