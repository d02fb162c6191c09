"""All readers return the same logs of a period, after releases and a restart of all roles."""

import asyncio
import socket
import time

import pytest

from diegod import sdk
from diegod.client import Client
from diegod.models.errors import DomainError, Reason
from diegod.specs.compose.project import PROJECT_TAG, SERVICE_TAG
from diegod.v1.definition_pb2 import LrpDefinition
from tests.cluster.apps.test_app_commands import DOMAIN, deploy
from tests.cluster.dev import add_operator, dev_cluster
from tests.cluster.terminal import new_terminal
from tests.cluster.waiting import until
from tests.unit.dashboard.site import a_site

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

#: The story of an index retains fewer instances than this.
VERSIONS = 15


def printed(dev):
    """Return the lines that the containers have also written to a file.

    The file is needed because a slow restart of a cell can replace a container.
    """
    return sorted((dev.terminal.home / "printed").read_text().split())


async def run_service(dev, number, instances):
    script = f"echo v{number} | tee -a {dev.terminal.home}/printed; exec sleep 600"
    lrp = LrpDefinition(
        process_guid="talk",
        domain=DOMAIN,
        instances=instances,
        rootfs="preloaded:busybox",
        action={"run": {"path": "sh", "args": ["-c", script]}},
        metric_tags={PROJECT_TAG: DOMAIN, SERVICE_TAG: "talk"},
        update={"min_healthy_ms": 0},
    )
    async with dev.client() as client:
        await client.lrps.desire(lrp)


async def remove_process(dev, name):
    async with dev.client() as client, client.apps.locked("shop", domain=DOMAIN) as lock:
        guid = (await client.lrps.find(name, DOMAIN)).desired_lrp.process_guid
        await client.lrps.remove(guid, app_lock_token=lock.token)


def texts(user, *arguments):
    done = user.run(*arguments).succeeded()
    assert done.err == ""
    return sorted(line.split()[-1] for line in done.out.splitlines())


@pytest.fixture(scope="module")
def dev(tmp_path_factory):
    terminal = new_terminal(tmp_path_factory.mktemp("logs") / "home")
    user = terminal.with_environ(DIEGOD_DOMAIN=DOMAIN)

    def await_line(text, count, *command):
        until(text, lambda: user.run(*command).out.split().count(text) == count)

    with dev_cluster(terminal, "exec", "--cells", "2") as first:
        for number in range(VERSIONS):
            asyncio.run(run_service(first, number, 1 if number else 2))
            await_line(f"v{number}", 1 if number else 2, "logs", "talk")
        asyncio.run(deploy(first, "shop", "one", worker="echo $VERSION", mailer="echo mail"))
        await_line("|", 2, "app", "logs", "shop")
        asyncio.run(remove_process(first, "shop-mailer"))
        for version in ("two", "three"):
            asyncio.run(deploy(first, "shop", version, worker="echo $VERSION"))
            await_line(version, 1, "app", "logs", "shop")
        for part in first.parts():
            first.run("dev", "kill", part).succeeded()
        for part in first.parts():
            first.run("dev", "start", part).succeeded()
        until("the cells respond", lambda: not user.run("logs", "talk", "--since", "1h").err)
        first.run("wait", "talk", "-d", DOMAIN).succeeded()
        await_line(f"v{VERSIONS - 1}", 1, "logs", "talk")
        yield first


@pytest.fixture(scope="module")
def user(dev):
    return add_operator(dev, "ann", DOMAIN)


def connect(monkeypatch, terminal):
    for name, value in terminal.environ.items():
        monkeypatch.setenv(name, value)


async def test_all_readers_return_the_same_lines(dev, user, monkeypatch):
    assert texts(user, "logs", "talk", "--since", "1h") == printed(dev)
    assert texts(user, "compose", "-p", DOMAIN, "logs", "--since", "1h") == printed(dev)
    connect(monkeypatch, user)
    written = []
    async with sdk.connect_async() as cluster:
        await cluster.logs(
            "talk", lambda _, data: written.append(data.decode().strip()), since="1h"
        )
    assert sorted(written) == printed(dev)
    async with Client.from_context() as client, a_site(client.connection.cluster) as site:
        await site.admitted()
        for page in ("lrp/talk", f"project/{DOMAIN}"):
            (event,) = await site.messages(f"/logs/{page}?since=1&until={time.time()}", 1)
            assert (sorted(line[2] for line in event["lines"]), event["notes"]) == (
                printed(dev),
                [],
            )


def test_an_app_has_the_logs_of_all_releases_and_removed_process_types(user):
    command = ("app", "logs", "shop", "--since", "1h")
    assert set(texts(user, *command)) == {"mail", "one", "two", "three"}
    assert texts(user, *command, "--process", "mailer") == ["mail"]
    assert texts(user, *command, "--release", "--grep", "^mig") == ["migrated"]


def test_printed_times_are_inclusive_bounds(dev, user):
    lines = user.run("logs", "talk/0", "-t", "--grep", "^v[35]$").out.splitlines()
    first, last = (line.split()[0] for line in lines)
    assert texts(user, "logs", "talk", "--since", first, "--until", last) == ["v3", "v4", "v5"]
    soon = str(int(time.time()) + 4)
    assert texts(user, "logs", "talk", "-f", "--until", soon) == printed(dev)


def test_logs_show_only_the_current_containers_by_default(user):
    assert user.run("logs", "talk").out == f"v{VERSIONS - 1}\n"
    done = user.run("compose", "-p", DOMAIN, "logs")
    assert (done.out, "--since" in done.err) == (f"talk-1  | v{VERSIONS - 1}\n", True)


async def test_another_domain_can_neither_list_nor_read_the_logs(dev, user, monkeypatch):
    async with dev.client() as admin:
        log, *_ = (log for reply in await admin.list_logs(DOMAIN) for log in reply.logs)
    connect(monkeypatch, add_operator(dev, "bob", "other"))
    async with Client.from_context() as client:
        for call in (client.list_logs(DOMAIN), client.logs(log).text()):
            with pytest.raises(DomainError) as raised:
                await call
            assert raised.value.reason is Reason.PERMISSION_DENIED
        log.owner.domain = "other"
        with pytest.raises(DomainError) as raised:
            await client.logs(log).text()
        assert raised.value.reason is Reason.RESOURCE_NOT_FOUND


def test_a_setting_enables_the_forwarding_of_new_log_lines(dev):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(60)
        key, target = "telemetry.container_logs_to", f"syslog://127.0.0.1:{server.getsockname()[1]}"
        dev.run("config", "set", key, target).succeeded()
        dev.run("task", "run", "--name", "hello", "--", "echo", "hi").succeeded()
        assert server.recv(999).endswith(b" default.hello 0 stdout - hi")
        dev.run("config", "unset", key).succeeded()


def test_a_stopped_dev_cluster_retains_the_logs_of_its_containers(tmp_path_factory):
    terminal = new_terminal(tmp_path_factory.mktemp("stop"))
    with dev_cluster(terminal, "exec", "--cells", "1") as first:
        first.run("lrp", "run", "talk", "--", "sh", "-c", "echo up; exec sleep 600").succeeded()
        until("the first line", lambda: first.run("logs", "talk").out)
        first.interrupt()
        with dev_cluster(terminal, "exec", "--cells", "1") as second:
            words = ("logs", "talk", "--since", "1h")
            assert until("both lines", lambda: second.run(*words).out.count("up\n") == 2, 60)
