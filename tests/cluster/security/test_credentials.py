"""DIEGOD_CREDENTIALS with real processes and TLS. The CA is offline until the last test."""

import base64
import os
import shutil
import tempfile
import time

import pytest

from diegod.cli.terminal.errors import NO_ANSWER, NOT_FOUND, REFUSED, USAGE
from diegod.client import Client
from diegod.models.errors import DomainError, Reason
from diegod.security.diagnosis import Kind
from diegod.v1.container_pb2 import GetUsageRequest
from tests.cluster.roles import Processes, new_site, write_settings
from tests.cluster.terminal import ended, new_terminal
from tests.cluster.waiting import until
from tests.unit.config.credential_values import DAY_S, credential_value

pytestmark = pytest.mark.long

ROLES = ("bbs", "brain", "cell")


@pytest.fixture(scope="module")
def processes(tmp_path_factory):
    site = new_site(new_terminal(tmp_path_factory.mktemp("credentials") / "home"))
    for role in ROLES:
        site.add(role, f"{role}-1")
    site.issue("user", "alice", site.folder / "alice")
    site.furnish()
    member, key = site.nodes["bbs-1"], site.folder / "store.key"
    key.touch(0o600)
    key.write_bytes(base64.b64encode(os.urandom(32)))
    encryption = {
        "bbs.encryption": {"active_key": "k"},
        "bbs.encryption.keys.k": {"file": str(key)},
    }
    write_settings(member, site.settings(member) | encryption)  # ca import requires it
    site.init_stores()
    processes = Processes(site)
    try:
        processes.start(*site.nodes)
        site.user().run("user", "add", "ci", "--role", "operator", "-d", "shop").succeeded()
        yield processes
    finally:
        processes.end()


@pytest.fixture
def site(processes):
    return processes.site


def new_pipeline(site, user="ci"):
    """Return a terminal that has only the variable, and the ID of its credential."""
    value = site.terminal.run("user", "credentials", user, "--ca-dir", str(site.ca)).succeeded().out
    assert value.count("\n") == 1
    nowhere = dict.fromkeys(("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"), "/dev/null/home")
    pipeline = site.terminal.with_environ(DIEGOD_CREDENTIALS=value, **nowhere)
    return pipeline, pipeline.run("context", "show", "-o", "json").record["credential_id"]


def states(site):
    records = site.terminal.run("user", "credentials", "--list", "-o", "json").succeeded().records
    return {each["credential_id"]: each["state"] for each in records}


def test_a_pipeline_works_in_its_domain_until_it_is_revoked(site):
    pipeline, id_ = new_pipeline(site)
    pipeline.run("secret", "set", "db", "A=-", given=b"b").succeeded()
    assert pipeline.run("secret", "set", "db", "A=-", "-d", "blog", given=b"b").status == REFUSED
    assert f"ci ({id_})" in site.terminal.run("audit", "--user", "ci").out
    for line in ("user credentials ci", "context renew", "ca issue user ci --dir none"):
        assert pipeline.run(*line.split()).status == REFUSED
    events = pipeline.start("events", "--from", "1", "--follow", "-d", "")
    try:
        assert events.stdout.readline()
        site.terminal.run("user", "revoke", id_).succeeded()
        rejected = pipeline.run("lrp", "ls")
        assert (rejected.status, states(site)[id_]) == (NO_ANSWER, "REVOKED")
        assert "revoked by user/alice" in rejected.err
        assert "access was revoked" in ended(events).err
    finally:
        events.kill()


def test_members_relay_exec_and_logs_to_a_cell(site):
    pipeline, _ = new_pipeline(site, "alice")
    pipeline.run("lrp", "run", "idle", "--", "sh", "-c", "echo up; exec sleep 600").succeeded()
    assert pipeline.run("exec", "idle", "--", "echo", "hello").succeeded().out == "hello\n"
    until("the log line", lambda: "up" in pipeline.run("logs", "idle").out)
    pipeline.run("lrp", "rm", "idle", "--yes").succeeded()


async def test_the_python_client_writes_no_file_and_cannot_call_a_cell(site, monkeypatch):
    pipeline, _ = new_pipeline(site)
    monkeypatch.setattr(tempfile, "tempdir", "/dev/null/tmp")
    async with Client.from_context(environ=pipeline.extra) as client:
        assert client.domain == "shop"
        assert "ci" in [each.name for each in await client.users.list()]
        assert [each.kind for each in await client.connection.diagnose(10)] == [Kind.WORKS]
        cell = client.connection.member(site.nodes["cell-1"].address)
        with pytest.raises(DomainError) as error:
            await cell.call("diegod.v1.ContainerService/GetUsage", GetUsageRequest())
    assert error.value.reason is Reason.PERMISSION_DENIED


def test_mistakes_create_no_credential(site, tmp_path):
    value, before = credential_value(tmp_path, time.time()), states(site)
    for line, status, hint in (
        ("credentials", USAGE, "--list"),
        ("credentials ci", REFUSED, "--ca-dir"),
        (f"credentials ci --ca-dir {tmp_path}", USAGE, "not trusted"),
        ("credentials ci --ca-dir none", USAGE, "ca.key"),
        ("credentials absent", NOT_FOUND, "user add"),
        ("credentials ci --ttl 366d", USAGE, "365d"),
        ("credentials ci -d blog", USAGE, "shop"),
        ("credentials ci --address host", USAGE, "HOST:PORT"),
        (f"revoke {value}", USAGE, "--list"),
    ):
        done = site.terminal.run("user", *line.split())
        assert (done.status, done.out, hint in done.err) == (status, "", True), done.err
        assert value not in done.err
    assert states(site) == before


def test_a_credential_from_another_ca_gets_a_clear_error(site, tmp_path):
    value = credential_value(tmp_path, time.time() - 87.5 * DAY_S, address=site.endpoints()[0])
    done = site.terminal.with_environ(DIEGOD_CREDENTIALS=value).run(
        "lrp", "show", "a", "--request-timeout", "1s"
    )
    assert done.status == NO_ANSWER
    assert "expires in 2 days" in done.err
    assert "different CA" in done.err


def test_a_restore_does_not_undo_a_revocation(site, processes):
    admin, member = site.terminal, site.nodes["bbs-1"]
    pipeline, id_ = new_pipeline(site)
    admin.run("bbs", "snapshot", "save", "backup").succeeded()
    later, _ = new_pipeline(site)
    admin.run("user", "revoke", id_).succeeded()
    processes.stop("bbs-1")
    shutil.rmtree(member.data / "store")
    restored = admin.run("bbs", "snapshot", "restore", "backup", "--config", str(member.config))
    assert "diegod user credentials" in restored.succeeded().err
    processes.start("bbs-1")
    new_pipeline(site)[0].run("lrp", "ls").succeeded()
    assert states(site)[id_] == "INVALIDATED"
    for each in (pipeline, later):
        done = each.run("lrp", "ls")
        assert (done.status, "restored" in done.err) == (NO_ANSWER, True)


def test_the_cluster_signs_before_and_during_a_ca_rotation(site):
    admin = site.terminal
    admin.run("ca", "import", "--dir", str(site.ca)).succeeded()
    before = admin.run("user", "credentials", "ci").succeeded().out
    admin.run("ca", "rotate").succeeded()
    during = admin.run("user", "credentials", "ci").succeeded().out
    for value in (before, during):
        admin.with_environ(DIEGOD_CREDENTIALS=value).run("lrp", "ls").succeeded()
