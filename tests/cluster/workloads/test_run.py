"""`diegod run` with the command lines of Docker users, and `compose build` with a short name."""

import json
import re
import shutil
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from tests.cluster.dev import Dev
from tests.cluster.waiting import until
from tests.compose.cases import images
from tests.images import registry

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]


@pytest.fixture(scope="module")
def archives(dev: Dev, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Archives of images whose entry point runs its arguments as a script."""
    built = {image: file for file, image in images.archives(tmp_path_factory.mktemp("images"))}
    for image, archive in built.items():
        dev.run("image", "import", str(archive), "--name", f"run-{image}").succeeded()
    return built


@pytest.fixture
def domain(dev: Dev, archives: dict[str, Path]) -> Iterator[tuple[str, str]]:
    flag = ("--domain", "habits")
    yield flag
    for kind, options in (("lrp", ["-y"]), ("task", []), ("volume", ["-y"])):
        for row in dev.run(kind, "ls", *flag, "-o", "name").out.split():
            dev.run(kind, "rm", *options, row).succeeded()


@pytest.mark.ci
def test_run_without_detach_creates_a_task(dev: Dev, domain: tuple[str, str]) -> None:
    flags = ("--rm", "--name", "job", "-i", "-e", "A=1", "-w", "/www", "-v", "habit-data:/data")
    flags += ("--entrypoint", "sh")
    script = "echo $A $PWD $(cat) >> /data/runs; cat /data/runs; exit 3"
    for number in (1, 2):  # the name is free again, and the volume stays
        done = dev.run("run", *domain, *flags, "run-shell:1", "-c", script, given=b"typed")
        assert (done.status, done.out) == (3, "1 /www typed\n" * number), done.shown
    plain = dev.run("run", *domain, "--entrypoint", "echo", "run-shell:1", "-d", "--name", "x")
    assert plain.succeeded().out == "-d --name x\n"
    large = "head -c 200000000 /dev/zero | tail -n 1 | wc -c"
    assert dev.run("run", *domain, "run-shell:1", large).succeeded().out == "200000000\n"
    assert dev.run("run", *domain, "-m", "32m", "run-shell:1", large).out != "200000000\n"


@pytest.mark.ci
def test_run_with_detach_creates_a_service(dev: Dev, domain: tuple[str, str]) -> None:
    done = dev.run("run", "-d", *domain, "--name", "site", "-p", "80", "run-web:1").succeeded()
    assert done.out == "site\n"
    url = done.err.splitlines()[-1].removeprefix("site: ")
    with urllib.request.urlopen(url, timeout=10) as response:
        assert response.read() == b"the image's page\n"
    assert dev.run("run", *domain, "run-shell:1", "wget -qO- site").out == "the image's page\n"

    again = dev.run("run", "-d", *domain, "--name", "site", "run-shell:1")
    assert (again.status, "diegod lrp update site -d habits" in again.err) == (125, True)
    routes = dev.run("route", "ls", "-o", "name").succeeded().out
    assert "site.localhost/" in routes.split()


def test_a_service_gets_a_name_and_a_volume_for_its_data(dev: Dev, domain: tuple[str, str]) -> None:
    done = dev.run("run", "-dit", *domain, "run-database:1").succeeded()
    assert re.fullmatch("run-database-[0-9a-z]{8}\n", done.out)
    name = done.out.strip()
    dev.run("exec", *domain, name, "--", "sh", "-c", "echo 42 >/data/row").succeeded()
    dev.run("lrp", "restart", *domain, name).succeeded()
    assert dev.run("exec", *domain, name, "--", "cat", "/data/row").out == "42\n"
    plain = dev.run("lrp", "run", "plain", *domain, "--image", "run-database:1").succeeded()
    assert "add -v plain-data:/data" in plain.err
    once = dev.run(
        "run", "-d", *domain, "--name", "once", "-v", "kept:/data", "run-database:1", "true"
    )
    assert "VOLUME" not in once.succeeded().err

    def has_finished() -> bool:
        return bool(dev.run("lrp", "ps", *domain, "once", "-o", "json").record["finished"])

    until("exit status 0 is final", has_finished)


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        ("-p 8080:80 run-web:1", "Add -d"),
        ("--restart always run-web:1", "Add -d"),
        ("-d --name --rm run-web:1", "--name needs a value"),
        ("-d -v /srv/habit:/x run-web:1", "diegod config set grants"),
        ("-d 127.0.0.1:1/absent:1", "127.0.0.1:1"),
        ("-d -P run-web:1", "--publish"),
    ],
)
def test_an_invalid_run_command_stores_nothing(
    dev: Dev, domain: tuple[str, str], words: str, hint: str
) -> None:
    done = dev.run("run", *domain, *words.split())
    assert (done.status, hint in done.err) == (125, True), done.shown
    assert dev.run("ps", "-a", *domain, "-o", "name").out == ""


@pytest.mark.skipif(not (shutil.which("buildah") and registry.program()), reason="needs buildah")
def test_compose_build_reads_a_short_name_as_docker_hub(
    dev: Dev, domain: tuple[str, str], archives: dict[str, Path], tmp_path: Path
) -> None:
    (tmp_path / "Dockerfile").write_text("FROM habit-base:1\nARG WHO\nENV WHO=$WHO\n")
    services = {"web": {"build": ".", "stop_grace_period": "1s"}}
    (tmp_path / "compose.yaml").write_text(json.dumps({"name": "habits", "services": services}))
    compose = ("compose", "-f", str(tmp_path / "compose.yaml"))
    store = f'[storage]\ndriver = "vfs"\ngraphroot = "{tmp_path}/g"\nrunroot = "{tmp_path}/r"\n'
    (tmp_path / "storage.conf").write_text(store)
    with registry.running(tmp_path / "hub") as hub:
        hub.push(f"docker-archive:{archives['shell:1']}", "library/habit-base:1")
        mirror = (
            f'[[registry]]\nprefix = "docker.io"\nlocation = "{hub.address}"\ninsecure = true\n'
        )
        (tmp_path / "registries.conf").write_text(mirror)
        terminal = dev.terminal.with_environ(
            CONTAINERS_REGISTRIES_CONF=str(tmp_path / "registries.conf"),
            CONTAINERS_STORAGE_CONF=str(tmp_path / "storage.conf"),
        )
        terminal.run(*compose, "build", "--no-cache", "--build-arg", "WHO=ann").succeeded()
    assert dev.run("ps", *domain, "-o", "name").out == ""
    dev.run(*compose, "up", "-d", "--no-build").succeeded()
    assert dev.run(*compose, "exec", "-T", "web", "sh", "-c", "echo $WHO").out == "ann\n"
