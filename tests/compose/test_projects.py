"""Input, build options, proxy routes and earlier project names on real containers."""

import json
import re
import shlex
import shutil
import threading
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.cluster import ready_program
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, Terminal
from tests.cluster.waiting import until
from tests.cluster.workloads.test_images import _builder
from tests.images.packing import run
from tests.unit.specs.compose.projects import written

pytestmark = [pytest.mark.root, pytest.mark.cluster]

SMALL = "mem_limit: 16m, stop_grace_period: 0s"
SLEEP = f"command: [/bin/busybox, sleep, '1000'], {SMALL}"
DATABASE = f"services: {{db: {{image: 'shell:1', volumes: ['data:/d'], {SLEEP}}}}}\n"


@pytest.fixture(scope="module")
def dev(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    home = tmp_path_factory.mktemp("projects")
    (home / "root/bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), home / "root/bin/busybox")
    (home / "root/bin/sh").symlink_to("busybox")
    run("tar", "--create", "--file", str(home / "i.tar"), "--directory", str(home / "root"), ".")
    with dev_cluster(Terminal(home), "runc", "--cells", "1") as cluster:
        named = ("--name", "shell:1", "--cmd", "/bin/sh")
        cluster.run("image", "import", str(home / "i.tar"), *named).succeeded()
        yield cluster
    ready_program.close()


def deploy(dev: Dev, directory: Path, compose: str, *flags: str) -> Done:
    written(directory, {"compose.yaml": compose})
    up = ("compose", "-f", str(directory / "compose.yaml"), "up", "-d", "--no-strict")
    return dev.run(*up, *flags, timeout_s=180).succeeded()


def sh(dev: Dev, domain: str, service: str, script: str) -> str:
    return (
        dev.run("exec", "-d", domain, service, "--", "/bin/busybox", "sh", "-c", script)
        .succeeded()
        .out
    )


def test_a_shell_waits_for_its_input(dev: Dev, tmp_path: Path) -> None:
    """At end-of-file, `cat` would exit before the timeout, and the check would never pass."""
    fields = {"tty": "tty: true", "open": "stdin_open: true", "both": "tty: true, stdin_open: true"}
    script = (
        "test -t 0 && kind=terminal || kind=pipe; /bin/busybox timeout 1 /bin/busybox cat ||"
        " echo $$kind >/input; exec sh"
    )
    check = "{test: [CMD, /bin/busybox, grep, -q, e, /input], interval: 1s, retries: 60}"
    common = f"image: 'shell:1', command: [sh, -c, '{script}'], healthcheck: {check}, {SMALL}"
    services = "".join(f"  {name}: {{{common}, {given}}}\n" for name, given in fields.items())
    written(tmp_path, {"compose.yaml": f"name: input\nservices:\n{services}"})
    file = str(tmp_path / "compose.yaml")
    dev.run("compose", "-f", file, "up", "--wait", timeout_s=120).succeeded()
    found = {name: sh(dev, "input", name, "cat /input").split()[0] for name in fields}
    assert found == {"tty": "terminal", "open": "pipe", "both": "terminal"}


def test_the_printed_routes_work_and_survive_a_deployment(dev: Dev, tmp_path: Path) -> None:
    labels = {
        "traefik.http.routers.a.rule": "Host(`a.test`) || Host(`b.test`) && PathPrefix(`/x`)",
        "traefik.http.services.a.loadbalancer.server.port": "3000",
    }
    compose = f"services: {{web: {{image: 'shell:1', labels: {json.dumps(labels)}, {SLEEP}}}}}"
    printed = deploy(dev, tmp_path, compose, "-p", "routed").err
    command = printed.partition("then run: diegod ")[2].partition("\n")[0]
    dev.run(*shlex.split(command)).succeeded()
    deploy(dev, tmp_path, compose.replace("1000", "1001"), "-p", "routed")
    routes = dev.run("route", "ls").succeeded().out
    assert "a.test" in routes
    assert "b.test/x" in routes


def status_of(dev: Dev, host: str, path: str) -> int:
    [port] = re.findall(r"http://NAME\.localhost:(\d+)", dev.output)
    with closing(HTTPConnection("127.0.0.1", int(port), timeout=10)) as connection:
        connection.request("GET", path, headers={"Host": host})
        return connection.getresponse().status


def test_a_protection_without_an_equivalent_gives_a_closed_route(dev: Dev, tmp_path: Path) -> None:
    labels = {
        "traefik.http.routers.a.rule": "Host(`admin.test`)",
        "traefik.http.routers.a.middlewares": "sso",
        "traefik.http.middlewares.sso.forwardauth.address": "http://sso:9091/verify",
    }
    server = "command: [/bin/busybox, httpd, -f, -p, '80', -h, /bin], expose: [80]"
    compose = f"services: {{web: {{image: 'shell:1', labels: {json.dumps(labels)}, {server}}}}}"
    printed = deploy(dev, tmp_path, compose, "-p", "closed").err
    dev.run(*shlex.split(printed.partition("then run: diegod ")[2].partition("\n")[0])).succeeded()
    deploy(dev, tmp_path, compose, "-p", "closed")
    until("the route is closed", lambda: status_of(dev, "admin.test", "/sh") == 403, 30)
    dev.run(*shlex.split(printed.partition(" to `diegod ")[2].partition("`")[0])).succeeded()
    until("the route is open", lambda: status_of(dev, "admin.test", "/sh") == 200, 30)


def test_the_log_driver_none_stores_no_output(dev: Dev, tmp_path: Path) -> None:
    command = "command: [sh, -c, 'echo card-$$((4110+1)); >/said; exec /bin/busybox sleep 999']"
    service = f"image: 'shell:1', logging: {{driver: none}}, {command}, {SMALL}"
    deploy(dev, tmp_path, f"name: silent\nservices: {{web: {{{service}}}}}")
    assert sh(dev, "silent", "web", "echo /sai*") == "/said\n"
    compose = ("compose", "-f", str(tmp_path / "compose.yaml"))
    assert "card-4111" not in dev.run(*compose, "logs").succeeded().out
    assert "shown" in dev.run(*compose, "run", "web", "sh", "-c", "echo shown").succeeded().out


def test_pull_policy_never_requires_an_imported_image(dev: Dev, tmp_path: Path) -> None:
    compose = f"name: never\nservices: {{web: {{image: 'shell:1', pull_policy: never, {SLEEP}}}}}"
    deploy(dev, tmp_path, compose, "--dry-run")
    written(tmp_path, {"compose.yaml": compose.replace("shell:1", "127.0.0.1:1/other:1")})
    rejected = dev.run("compose", "-f", str(tmp_path / "compose.yaml"), "up", "--dry-run")
    assert (rejected.status, "services.web.pull_policy" in rejected.err) == (2, True)


def test_a_project_stays_where_an_earlier_release_deployed_it(dev: Dev, tmp_path: Path) -> None:
    """That release derived my-app from the directory, as -p does here."""
    compose = DATABASE + "volumes: {data: }"
    directory = tmp_path / "my.app"
    deploy(dev, directory, compose, "-p", "my-app")
    sh(dev, "my-app", "db", "echo kept >/d/file")
    dev.run("compose", "-f", str(directory / "compose.yaml"), "down", timeout_s=120).succeeded()
    assert "stays in the domain my-app" in deploy(dev, directory, compose).err
    assert sh(dev, "my-app", "db", "cat /d/file") == "kept\n"
    deploy(dev, tmp_path / "new.app", compose)
    assert sh(dev, "newapp", "db", "ls /d") == ""


def test_a_volume_keeps_the_name_that_an_earlier_release_gave_it(dev: Dev, tmp_path: Path) -> None:
    """That release set ${COMPOSE_PROJECT_NAME} from the directory, in spite of `name`."""
    compose = (
        f"name: named\n{DATABASE}volumes: {{data: {{name: '${{COMPOSE_PROJECT_NAME}}_files'}}}}"
    )
    deploy(dev, tmp_path / "old", compose.replace("${COMPOSE_PROJECT_NAME}", "old"))
    sh(dev, "named", "db", "echo kept >/d/file")
    assert "its data in the volume old_files" in deploy(dev, tmp_path / "old", compose).err
    assert sh(dev, "named", "db", "cat /d/file") == "kept\n"


@pytest.fixture
def served(tmp_path: Path) -> Iterator[str]:
    """The URL of the test's directory."""
    handler = partial(SimpleHTTPRequestHandler, directory=str(tmp_path))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


BUILDS = """\
name: built
services:
  web:
    <<: &sleep {{{sleep}}}
    image: built-app
    build:
      dockerfile_inline: |
        FROM scratch
        ARG UNSET=default
        COPY --from=tools busybox /bin/busybox
        RUN --mount=type=secret,id=token ["/bin/busybox", "sh", "-c", \\
          "echo $$UNSET $$(/bin/busybox cat /run/secrets/token) >/built"]
      args: [UNSET]
      additional_contexts: {{tools: ./tools}}
      secrets: [{{source: key, target: token}}]
      labels: [a=b]
      network: host
      no_cache: true
  worker: {{<<: *sleep, image: built-app}}
  remote: {{<<: *sleep, build: {{context: "{url}/context.tar", dockerfile: Other}}}}
secrets: {{key: {{file: key}}}}
"""


def test_the_build_options_of_a_compose_file_are_applied(
    dev: Dev, tmp_path: Path, served: str
) -> None:
    written(tmp_path, {"key": "hush", "tools/Other": "FROM scratch\nCOPY busybox Other /bin/\n"})
    shutil.copy(str(shutil.which("busybox")), tmp_path / "tools/busybox")
    tools = str(tmp_path / "tools")
    run("tar", "--create", "--file", str(tmp_path / "context.tar"), "--directory", tools, ".")
    written(tmp_path, {"compose.yaml": BUILDS.format(sleep=SLEEP, url=served)})
    file = str(tmp_path / "compose.yaml")
    _builder(dev, tmp_path).run("compose", "-f", file, "up", "-d", timeout_s=180).succeeded()
    for service in ("web", "worker"):
        assert sh(dev, "built", service, "cat /built") == "default hush\n"
    assert sh(dev, "built", "remote", "cat /bin/Other").startswith("FROM scratch")


def test_up_builds_only_the_image_that_it_cannot_pull(
    dev: Dev, tmp_path: Path, served: str
) -> None:
    """The test's web server is a registry that has no images."""
    missing = served.removeprefix("http://") + "/app"
    compose = (
        f"name: pulled\nservices:\n  has: {{image: 'shell:1', build: ., {SLEEP}}}\n"
        f"  lacks: {{image: '{missing}', build: ., {SLEEP}}}\n"
    )
    dockerfile = "FROM scratch\nCOPY busybox Dockerfile /bin/\n"
    written(tmp_path, {"compose.yaml": compose, "Dockerfile": dockerfile})
    shutil.copy(str(shutil.which("busybox")), tmp_path / "busybox")
    up = ("compose", "-f", str(tmp_path / "compose.yaml"), "up", "-d")
    _builder(dev, tmp_path).run(*up, timeout_s=180).succeeded()
    assert "Dockerfile" not in sh(dev, "pulled", "has", "ls /bin")
    assert "Dockerfile" in sh(dev, "pulled", "lacks", "ls /bin")
