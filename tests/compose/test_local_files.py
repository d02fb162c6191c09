"""Files next to a Compose file reach real containers, and later changes follow them."""

import json
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from plugins.docker.tests.dockerd import Dockerd
from tests.cluster import ready_program
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, Terminal, new_terminal
from tests.images.packing import run
from tests.unit.specs.compose.projects import written

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
]
_SERVICE = "image: 'box:1', command: [sleep, '1000'], init: true, mem_limit: 32m"


@dataclass(frozen=True)
class _EngineTerminal(Terminal):
    """Runs every command in the namespaces of a private dockerd."""

    under: Sequence[str] = ()

    def _done(self, command: Sequence[str], given: bytes, timeout_s: float) -> Done:
        return super()._done([*self.under, *command], given, timeout_s)


@pytest.fixture(scope="module", params=["runc", "docker"])
def dev(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    """A cluster of two cells with the image box:1, which has a file in /data."""
    directory = tmp_path_factory.mktemp("files")
    root = directory / "root"
    written(root, {"data/of-image": "", "app/modules/of-image": "built"})
    (root / "bin").mkdir()
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    for name in ("sh", "sleep", "cat", "ls", "stat", "touch", "readlink", "md5sum", "wc"):
        (root / "bin" / name).symlink_to("busybox")
    run("tar", "--create", "--file", str(directory / "i.tar"), "--directory", str(root), ".")
    with ExitStack() as stack:
        stack.callback(ready_program.close)
        terminal = new_terminal(directory / "home")
        under: Sequence[str] = ()
        if request.param == "docker":
            engine = Dockerd(Path(tempfile.mkdtemp(prefix="diegod-docker-")))
            stack.callback(engine.remove)
            engine.start()
            under = engine.entered(terminal.home)
            terminal = _EngineTerminal(terminal.home, under=under)
        cluster = stack.enter_context(dev_cluster(terminal, request.param, under=under))
        named = ("--name", "box:1", "--cmd", "/bin/sh")
        cluster.run("image", "import", str(directory / "i.tar"), *named).succeeded()
        yield cluster


def deploy(dev: Dev, directory: Path, **services: str) -> Done:
    """Deploy a project, which is named after its directory."""
    lines = [f"  {name}: {{{_SERVICE}, {fields}}}\n" for name, fields in services.items()]
    written(directory, {"compose.yaml": "services:\n" + "".join(lines)})
    return dev.run(
        "compose", "-f", str(directory / "compose.yaml"), "up", "-d", "--verbose", timeout_s=120
    )


def shell(dev: Dev, directory: Path, service: str, script: str) -> str:
    command = ("exec", "-d", directory.name, service, "--", "sh", "-c", script)
    return dev.run(*command).succeeded().out


def test_read_only_files_arrive_on_both_cells_and_roll_back(dev: Dev, tmp_path: Path) -> None:
    site = tmp_path / "site"
    files = {f"html/p{number}": "old" for number in range(200)}
    written(site, {**files, "html/run": "#!/bin/sh\necho ran", "dump": os.urandom(3_000_000)})
    written(site, {"html/snapshot": "diegod backup 1\n"})  # it is omitted
    (site / "html/run").chmod(0o755)
    (site / "html/link").symlink_to("/data/of-image")
    os.chown(site / "dump", 999, 999)
    (site / "dump").chmod(0o600)
    web = "user: '999', scale: 2, volumes: ['./html:/www:ro', './dump:/init/dump.sql:ro']"
    assert "./html uploaded" in deploy(dev, site, web=web).succeeded().err
    script = "ls /www | wc -l; /www/run; readlink /www/link; wc -c </init/dump.sql; cat /www/p0"
    for instance in ("web/0", "web/1"):
        assert shell(dev, site, instance, script) == "202\nran\n/data/of-image\n3000000\nold"

    os.utime(site / "html/p0", (1, 1))
    again = deploy(dev, site, web=web).succeeded().err
    assert "web: no change" in again
    assert " uploaded (" not in again
    for listing in ("ls", "imported"):
        images = dev.run("image", listing, "-o", "json").succeeded().records
        assert len({each["digest"] for each in images}) == 1

    (site / "html/p0").write_text("new")
    changed = deploy(dev, site, web=web).succeeded().err
    assert ("./html uploaded" in changed, "./dump uploaded" in changed) == (True, False)
    assert shell(dev, site, "web/0", "cat /www/p0") == "new"
    dev.run("lrp", "rollback", "-d", "site", "web", "--to", "1", timeout_s=120).succeeded()
    assert shell(dev, site, "web/0", "cat /www/p0") == "old"


def test_another_domain_cannot_use_a_layer(dev: Dev, tmp_path: Path) -> None:
    own = tmp_path / "own"
    written(own, {"keys/key": "private"})
    deploy(dev, own, web="volumes: ['./keys:/keys:ro']").succeeded()
    shown = dev.run("lrp", "show", "-d", "own", "web", "-o", "json").succeeded().out
    (digest,) = set(re.findall('"layer": "(.*?)"', shown))
    mount = {"path": "/k", "layer": digest, "read_only": True}
    spec = {"kind": "task", "task_guid": "t", "domain": "other", "rootfs": "docker://box:1"}
    written(tmp_path, {"t.json": json.dumps({**spec, "volume_mounts": [mount]})})
    rejected = dev.run("apply", str(tmp_path / "t.json"))
    assert rejected.status != 0
    assert "domain other has no file layer" in rejected.err
    as_image = ("task", "run", "-d", "other", "--image", f"x@{digest}", "--", "/key")
    assert "not an image" in dev.run(*as_image).err


def test_writable_paths_are_seeded_shared_and_updated(dev: Dev, tmp_path: Path) -> None:
    shop = tmp_path / "shop"
    written(shop, {"app/code": "1", "app/state": "seed", "app/modules/local": "", "acme.json": ""})
    written(shop, {"own/file": "x"})
    for path in (shop / "own", shop / "own/file"):
        os.chown(path, 999, 999)
    services = {
        "app": "volumes: ['./app:/app', /app/modules, './acme.json:/acme.json', './data:/data']",
        "reader": "user: '999', volumes: ['./app/public:/public:ro', './own:/own']",
    }
    deploy(dev, shop, **services).succeeded()
    script = (
        "ls /data /app/modules; echo live >/app/state; echo key >/acme.json; touch /app/public/x"
    )
    assert shell(dev, shop, "app", script) == "/app/modules:\nof-image\n\n/data:\n"
    assert shell(dev, shop, "reader", "touch /own/file /own/new; ls /public") == "x\n"

    written(shop, {"app/code": "2", "app/state": "edited", "data/settings": "3"})
    said = deploy(dev, shop, **services).succeeded().err
    assert re.findall("WARNING +local changes were not applied .*: (.*)", said) == ["'state'"]
    script = "cat /app/code /app/state /acme.json /data/settings"
    assert shell(dev, shop, "app", script) == "2live\nkey\n3"
