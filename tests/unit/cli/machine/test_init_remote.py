"""`machine init` rejects bad arguments before it connects, and uploads a complete source."""

import tarfile

import pytest

from diegod.cli.remote.first_push import disk_warnings, dns_warnings, email_warnings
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


def test_the_readmes_email_address_is_named_before_ssh_connects(run):
    result = run("machine", "init", "root@x", "--ssh", "false", "--acme-email", "ops@example.com")
    assert result.err.startswith("warning: Let's Encrypt rejects addresses at example.com")


@pytest.mark.parametrize(
    ("domain", "is_rejected"),
    [("Example.ORG", True), ("shop.test", True), ("nas.local", True), ("example.com.au", False)],
)
def test_reserved_email_domains_get_a_warning(domain, is_rejected):
    assert any(email_warnings(f"ops@{domain}")) == is_rejected


@pytest.mark.parametrize(
    ("found", "fix"),
    [
        ("203.0.113.7", ""),
        ("203.0.113.7 2001:db8::7", ""),
        ("", "Add one that points at 203.0.113.7"),
        ("203.0.113.9", "change the DNS record to 203.0.113.7"),
        ("203.0.113.7 203.0.113.9", "change the DNS record to 203.0.113.7"),
        ("2001:db8::9", "change the DNS record to 203.0.113.7"),
        ("203.0.113.7 2001:db8::9", "remove that AAAA record"),
        ("104.21.0.1 172.67.0.1 2606:4700:3030::1", '"DNS only"'),
    ],
)
def test_each_dns_problem_has_its_fix(found, fix):
    own = ("203.0.113.7", "10.0.0.1", "2001:db8::7")
    warnings = dns_warnings("apps.example.com", own[0], found.split(), own)
    assert [fix in each for each in warnings] == ([True] if fix else [])


def test_a_disk_below_the_minimum_gets_a_warning():
    assert "has 9 GB" in next(disk_warnings("10089736"))
    assert not [*disk_warnings("24283136"), *disk_warnings("")]


@pytest.mark.integration
def test_the_source_has_the_backends_and_the_lock_but_no_tests(tmp_path):
    pack_source(tmp_path / "source.tar.gz")
    with tarfile.open(tmp_path / "source.tar.gz") as archive:
        names = set(archive.getnames())
    assert names >= {"requirements.lock", "diegod/__init__.py", "packaging/deb/postinst"}
    assert "plugins/docker/diegod_docker/backend.py" in names
    assert not [each for each in names if "/tests/" in each or each.endswith(".pyc")]
