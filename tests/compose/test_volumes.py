"""Anonymous volumes, image volumes and `volumes_from` keep their data on a real cluster."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster import ready_program
from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.terminal import Done, Terminal
from tests.cluster.waiting import until
from tests.images.packing import pack, run

pytestmark = [pytest.mark.root, pytest.mark.cluster]

SLEEP = "command: [sleep, '1000'], mem_limit: 16m, stop_grace_period: 1s"


def root_file_system(root: Path) -> Path:
    (root / "bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    for name in ("sh", "sleep", "cat", "ls", "true"):
        (root / "bin" / name).symlink_to("busybox")
    return root


@pytest.fixture(scope="module")
def dev(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Dev]:
    """Two cells. The image `db:1` has `VOLUME /db`, `nested:1` has `/srv/db`, `plain:1` none."""
    home = tmp_path_factory.mktemp("volumes")
    root = root_file_system(home / "root")
    with dev_cluster(Terminal(home), "runc", "--cells", "2") as cluster:
        for name, path in (("db", "/db"), ("nested", "/srv/db"), ("plain", "")):
            config = [f"--config.volume={path}"] if path else []
            pack(home / name, "1", root, "--config.cmd=sh", *config)
            archive = str(home / f"{name}.tar")
            run("tar", "--create", "--file", archive, "--directory", str(home / name), ".")
            cluster.run("image", "import", archive, "--name", f"{name}:1").succeeded()
        yield cluster
    ready_program.close()


class Project:
    def __init__(self, dev: Dev, directory: Path, name: str) -> None:
        self.dev, self.file, self.name = dev, directory / "compose.yaml", name

    def deploy(self, text: str, *flags: str) -> Done:
        self.file.write_text(text)
        up = ("compose", "-f", str(self.file), "-p", self.name, "up", "-d", "--no-strict")
        return self.dev.run(*up, *flags, timeout_s=120)

    def run(self, *words: str) -> Done:
        return self.dev.run(*words[:2], "-d", self.name, *words[2:], timeout_s=120).succeeded()

    def sh(self, instance: str, script: str) -> str:
        return (
            self.dev.run("exec", "-d", self.name, instance, "--", "sh", "-c", script)
            .succeeded()
            .out
        )

    def volumes(self) -> list[dict]:
        found = map(
            json.loads, self.dev.run("volume", "ls", "-o", "json").succeeded().out.splitlines()
        )
        return [each["volume"] for each in found if each["volume"]["domain"] == self.name]


def test_each_replica_keeps_the_data_of_its_image_volume(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "replicas")
    text = f"services: {{db: {{image: 'db:1', scale: 2, environment: [V=1], {SLEEP}}}}}"
    assert "VOLUME" in project.deploy(text, "--dry-run").succeeded().err
    project.deploy(text).succeeded()
    for index in (0, 1):
        project.sh(f"db/{index}", f"echo {index} >/db/data")
    assert "db: no change" in project.deploy(text, "--dry-run").succeeded().out
    project.deploy(text.replace("V=1", "V=2")).succeeded()
    assert [project.sh(f"db/{index}", "cat /db/data") for index in (0, 1)] == ["0\n", "1\n"]
    (volume,) = project.volumes()
    assert volume["origin"] == "ANONYMOUS"

    one_off = dev.run(
        "compose", "-f", str(project.file), "-p", "replicas", "run", "db", "ls", "/db"
    )
    assert one_off.succeeded().out == ""
    missing = project.deploy(text.replace("db:1", "127.0.0.1:1/missing"), "--strict")
    assert (missing.status, "cannot be pulled" in missing.err) == (2, True)
    assert "no longer mounted" in project.deploy(text.replace("db:1", "plain:1")).succeeded().err
    project.deploy(text).succeeded()
    assert project.sh("db/1", "cat /db/data") == "1\n"


@pytest.mark.skipif(not shutil.which("buildah"), reason="needs buildah")
def test_a_new_build_replaces_node_modules_and_keeps_its_volume(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "built")
    root = root_file_system(tmp_path / "web/root")
    (root / "app/node_modules").mkdir(parents=True)
    (tmp_path / "web/Dockerfile").write_text("FROM scratch\nCOPY root /\nVOLUME /app/db\n")
    volumes = "volumes: ['app:/app:nocopy', /app/node_modules]"
    text = f"services: {{web: {{build: web, {volumes}, {SLEEP}}}}}\nvolumes: {{app: }}"
    for version in ("1", "2"):
        (root / "app/node_modules/version").write_text(version)
        project.deploy(text).succeeded()
        project.sh("web/0", "cat /app/node_modules/version >>/app/db/seen")
    assert project.sh("web/0", "cat /app/db/seen") == "12"


def test_volumes_from_shares_what_a_job_wrote(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "shared")
    project.deploy(f"""
        services:
          fill: {{image: 'db:1', command: [sh, -c, echo filled >/db/data], mem_limit: 16m}}
          reader:
            {{image: 'plain:1', volumes_from: ['fill:ro'], {SLEEP},
              depends_on: {{fill: {{condition: service_completed_successfully}}}}}}
    """).succeeded()
    assert project.sh("reader/0", "cat /db/data; echo 2>&- >/db/no || echo ro") == "filled\nro\n"


def test_data_in_a_container_of_an_earlier_release_is_not_deleted(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "earlier")
    project.run("lrp", "run", "db", "--image", "db:1", "--memory", "16", "--", "sleep", "1000")
    project.sh("db/0", "echo old >/db/data")
    text = f"services: {{db: {{image: 'db:1', {SLEEP}}}}}"
    assert project.deploy(text, "--strict").status == 2
    assert "lrp stop" in project.deploy(text).succeeded().err
    assert project.sh("db/0", "cat /db/data") == "old\n"
    assert project.volumes() == []
    project.run("lrp", "stop", "db")
    project.deploy(text, "--strict").succeeded()
    assert len(project.volumes()) == 1


def test_a_missing_external_volume_and_an_nfs_volume_are_reported(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "outside")
    text = f"services: {{web: {{image: 'plain:1', volumes: ['v:/v'], {SLEEP}}}}}\nvolumes:\n  v: "
    external = project.deploy(text + "{external: true}")
    assert (external.status, "diegod volume create v" in external.err) == (4, True)
    nfs = project.deploy(text + "{driver_opts: {type: nfs, device: ':/export'}}", "--strict")
    assert (nfs.status, "nfs" in nfs.err) == (2, True)
    assert project.volumes() == []


def test_volumes_are_placed_together_or_the_move_is_printed(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "split")
    text = f"""
        volumes: {{a: , b: }}
        services:
          one: {{image: 'plain:1', volumes: ['a:/a'], {SLEEP}}}
          two: {{image: 'plain:1', volumes: ['b:/b'], {SLEEP}}}
          both: {{image: 'plain:1', volumes: ['a:/a', 'b:/b'], depends_on: [one, two], {SLEEP}}}
    """
    project.deploy(text).succeeded()
    (cell_id,) = {each["folders"][0]["cell_id"] for each in project.volumes()}
    other = "cell-2" if cell_id == "cell-1" else "cell-1"
    project.run("volume", "create", "split_c", "--size", "1", "--cell", other)
    apart = project.deploy(
        text.replace("b: }", "b: , c: }").replace("'a:/a', ", "'a:/a', 'c:/c', ")
    )
    assert (apart.status, f"diegod volume move split_c {cell_id}" in apart.err) == (4, True)


def test_a_granted_device_and_a_sysctl_reach_the_container(dev: Dev, tmp_path: Path) -> None:
    project = Project(dev, tmp_path, "devices")
    options = "devices: ['/dev/zero:/dev/mine:r'], sysctls: {net.core.somaxconn: 1234}"
    text = f"services: {{web: {{image: 'plain:1', {options}, {SLEEP}}}}}"
    assert project.deploy(text).status == 4
    grant = ("config", "set", "grants", "-d", "devices", "--cell", "cell-2", "device=/dev/zero")
    dev.run(*grant).succeeded()
    project.deploy(text, "--strict").succeeded()
    assert project.sh("web/0", "test -c /dev/mine && cat /proc/sys/net/core/somaxconn") == "1234\n"


def nested_service(mounts: str) -> str:
    service = f"{{image: 'nested:1', volumes: [{mounts}], {SLEEP}}}"
    return f"services: {{db: {service}}}\nvolumes: {{data: }}"


def test_an_image_volume_below_a_named_volume_is_stored_in_it(dev: Dev, tmp_path: Path) -> None:
    project, text = Project(dev, tmp_path, "below"), nested_service("'data:/srv'")
    assert "is stored in volume below_data" in project.deploy(text).succeeded().err
    project.sh("db/0", "echo 42 >/srv/db/table")
    assert "db: no change" in project.deploy(text, "--verbose").succeeded().err
    assert [each["name"] for each in project.volumes()] == ["below_data"]
    assert project.run("task", "run", "-v", "below_data:/v", "cat", "/v/db/table").out == "42\n"


def test_an_existing_anonymous_volume_stays_mounted_below_a_named_one(dev, tmp_path) -> None:
    project, text = Project(dev, tmp_path, "existing"), nested_service("'data:/srv'")
    project.deploy(nested_service("")).succeeded()
    project.sh("db/0", "echo 42 >/srv/db/table")
    for _ in range(2):
        assert "not stored in volume existing_data" in project.deploy(text).succeeded().err
        assert project.sh("db/0", "cat /srv/db/table") == "42\n"
        dev.run("compose", "-f", str(project.file), "-p", project.name, "down").succeeded()


@pytest.mark.parametrize("is_volume", [True, False])
def test_run_stores_a_nested_image_volume_or_warns(dev: Dev, tmp_path: Path, is_volume) -> None:
    project, name = Project(dev, tmp_path, "default"), "saved" if is_volume else "unsaved"
    mount = "outer:/srv" if is_volume else "type=bind,source=shared,target=/srv"
    flags = ("-v", mount, "--image", "nested:1")
    dev.run("volume", "create", "outer").succeeded()
    started = dev.run("lrp", "run", name, *flags, "--", "sleep", "1000")
    assert ("/srv/db" in started.succeeded().err) != is_volume
    project.sh(name, "echo 42 >/srv/db/table")
    if not is_volume:
        until("the warning", lambda: "LRP unsaved stores" in dev.run("status").out, 30)
        assert "LRP saved" not in dev.run("status", "--check").succeeded().out
    assert ("deletes that data" in project.run("lrp", "restart", name).err) != is_volume
    assert project.sh(name, "ls /srv/db") == ("table\n" if is_volume else "")
