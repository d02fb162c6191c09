"""A Compose file is deployed, changed, redeployed and exported on a real cluster."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from tests.cluster.dev import Dev
from tests.cluster.workloads.test_lrps import ps
from tests.images.packing import run

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]
COMPOSE = """\
name: bakery
services:
  oven:
    image: bakery:1
    command: [/bin/busybox, httpd, -f, -p, "8080", -h, /www]
    ports: ["80:8080"]
    volumes: ["bread:/bread", "./index.html:/www/index.html:ro"]
    secrets: [recipe]
    mem_limit: 32m
    depends_on: {dough: {condition: service_completed_successfully}}
    healthcheck: {test: [CMD, /bin/busybox, wget, -qO-, "http://127.0.0.1:8080/"], interval: 1s}
  dough: {image: bakery:1, command: [/bin/busybox, echo, "${FLOUR:-rye}"], mem_limit: 32m}
volumes: {bread: }
secrets: {recipe: {file: recipe.txt}}
"""


@pytest.fixture
def bakery(dev: Dev, tmp_path: Path) -> Iterator[Path]:
    """A Compose file whose image is in the cluster. The project is removed afterwards."""
    root = tmp_path / "root"
    (root / "bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    run("tar", "--create", "--file", str(tmp_path / "i.tar"), "--directory", str(root), ".")
    named = ("--name", "bakery:1", "--cmd", "/bin/busybox")
    dev.run("image", "import", str(tmp_path / "i.tar"), *named).succeeded()
    (tmp_path / "compose.yaml").write_text(COMPOSE)
    (tmp_path / "index.html").write_text("fresh\n")
    (tmp_path / "recipe.txt").write_text("salt")
    yield tmp_path / "compose.yaml"
    for words in (
        ("lrp", "rm", "shop", "-y"),
        ("lrp", "rm", "oven", "-y"),
        ("volume", "rm", "bakery_bread", "-y"),
        ("secret", "rm", "recipe", "-d", "bakery", "-y"),
        ("image", "forget", "bakery:1"),
        ("domain", "rm", "bakery", "-y"),
    ):
        dev.run(*words)


def test_a_compose_service_is_deployed_updated_exported_and_removed(dev: Dev, bakery: Path) -> None:
    up = ("compose", "-f", str(bakery), "up", "-d", "--verbose")
    first = dev.run(*up).succeeded()
    assert "oven is running: 1 of 1" in first.err
    (row,) = ps(dev, "oven")
    busybox = ("exec", "oven/0", "--", "/bin/busybox")
    found = dev.run(*busybox, "cat", "/run/secrets/recipe", "/www/index.html").succeeded()
    assert found.out == "saltfresh\n"
    dev.run(*busybox, "touch", "/bread/loaf").succeeded()
    asked = ("wget", "-qO-", "http://oven:8080/index.html")
    answer = dev.run("task", "run", "-d", "bakery", "--", *asked).succeeded()
    assert answer.out == "fresh\n"

    again = dev.run(*up).succeeded()
    assert "oven: no change" in again.err
    assert [each["instance_guid"] for each in ps(dev, "oven")] == [row["instance_guid"]]

    (bakery.parent / "index.html").write_text("hot\n")
    dev.run(*up).succeeded()
    assert dev.run(*busybox, "cat", "/www/index.html").succeeded().out == "hot\n"
    assert dev.run(*busybox, "ls", "/bread").succeeded().out == "loaf\n"

    back = dev.run("export", "compose", "-d", "bakery").succeeded().out
    assert 'image: "bakery:1"' in back
    bakery.write_text("name: bakery\nservices: {shop: {image: 'bakery:1', scale: 0}}\n")
    gone = dev.run(*up, "--remove-orphans").succeeded()
    assert "oven is removed" in gone.err
