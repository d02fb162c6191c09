"""Which volume or layer each local path of a Compose project becomes."""

import os
import socket
import stat
from pathlib import Path

import pytest

from diegod.cellruntime.layers.unpacking import LayerIndex, unpack_layer
from diegod.client import file_layers
from diegod.deploy.compose.storage.local_files import add_local_mounts
from diegod.models import limits
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.storage.bind_volumes import DeployedMounts
from diegod.v1.definition_pb2 import VolumeMount
from diegod.v1.record_pb2 import Volume
from tests.unit.specs.compose.projects import project, told, written

NOTHING = DeployedMounts()


def compose(more: str = "", **volumes: str) -> str:
    lines = [f"  {name}: {{image: app, volumes: [{each}]}}\n" for name, each in volumes.items()]
    return "services:\n" + "".join(lines) + more


class Planned:
    """A project after its deploy step."""

    def __init__(self, directory: Path, text: str, deployed: DeployedMounts = NOTHING) -> None:
        self._directory = directory
        self.project = project(directory, text)
        self.layers = add_local_mounts(self.project, deployed)
        self.mounts = {
            (service.name, mount.path): mount
            for service in self.project.services
            for mount in service.definition.volume_mounts
        }
        self.breaking = [each.explanation for each in self.project.log.breaking]
        self.notes = "\n".join(told(self.project, Conversion.CHANGED))
        self.errors = "\n".join(told(self.project, Conversion.REFUSED))

    @property
    def deployed(self) -> DeployedMounts:
        names = {each.name for each in self.project.volumes}
        return DeployedMounts(names, names, self.mounts)

    def files(self, service: str, path: str) -> LayerIndex:
        mount = self.mounts[service, path]
        _, layer = self.layers[mount.layer or mount.seed_layer]
        scratch = self._directory.with_name(f"unpacked-{layer.digest[-12:]}")
        blob = scratch.with_suffix(".blob")
        blob.write_bytes(b"".join(list(layer.image.parts.values())[-1]()))
        return unpack_layer([blob], "shop", scratch)


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    (tmp_path / "shop").mkdir()
    return tmp_path / "shop"


def test_distinct_paths_are_distinct_volumes_wherever_the_project_is(tmp_path: Path) -> None:
    paths = ["./data", "./a/data", "./b/data", "./a-data", "./данные", "./数据", "../data"]
    paths += [f"./{'x' * 200}/{letter}/{'y' * 200}" for letter in "ab"]
    text = compose(
        "volumes: {data: }\n", web=", ".join(f"'{p}:/{n}'" for n, p in enumerate([*paths, "data"]))
    )
    here, there = Planned(tmp_path / "here", text), Planned(tmp_path / "deep/there", text)
    assert here.errors == ""
    assert len({each.volume for each in here.mounts.values()}) == len(paths) + 1
    assert here.mounts == there.mounts
    assert [each.origin for each in here.project.volumes].count(Volume.BIND_MOUNT) == len(paths)


def test_included_files_have_their_own_directories(shop: Path) -> None:
    written(shop, {f"{name}/compose.yaml": compose(**{name: "'./data:/d'"}) for name in "ab"})
    found = Planned(shop, "include: [a/compose.yaml, b/compose.yaml]")
    assert found.mounts["a", "/d"].volume != found.mounts["b", "/d"].volume


def test_all_spellings_of_a_path_are_one_volume(shop: Path) -> None:
    (shop / "up").mkdir()
    (shop / "link").symlink_to("up")
    found = Planned(shop, compose(web=f"'./up/:/a', './x/../up:/b', './link:/c', '{shop}/up:/d'"))
    assert len({(each.volume, each.subpath) for each in found.mounts.values()}) == 1
    assert len(found.project.volumes) == 1


def test_content_does_not_change_the_kind_of_a_mount(shop: Path) -> None:
    text = compose(web="'./config:/config', './html:/html:ro'")
    before = Planned(shop, text)
    written(shop, {"config/settings.yaml": "a: 1", "html/logo.png": b"\x89PNG\0"})
    after = Planned(shop, text, before.deployed)
    assert after.mounts["web", "/config"].volume == before.mounts["web", "/config"].volume != ""
    assert "" != after.mounts["web", "/html"].layer != before.mounts["web", "/html"].layer != ""
    assert list(after.files("web", "/config")) == [".", "settings.yaml"]


def test_nested_paths_share_a_volume_and_stay_in_it(shop: Path) -> None:
    both = Planned(shop, compose(a="'./store:/s'", b="'./store/public:/p:ro', './store/up:/u'"))
    outer, inner = both.mounts["a", "/s"], both.mounts["b", "/p"]
    assert (inner.volume, inner.subpath, inner.read_only) == (outer.volume, "public", True)
    alone = Planned(shop, compose(b="'./store/public:/p:ro', './store/up:/u'"), both.deployed)
    assert alone.mounts == {key: each for key, each in both.mounts.items() if key[0] == "b"}


def test_a_new_outer_mount_does_not_detach_an_existing_volume(shop: Path) -> None:
    written(shop, {"data/rows": "1", "code": "2"})
    before = Planned(shop, compose(db="'./data:/data'"))
    after = Planned(shop, compose(db="'./data:/data'", web="'.:/app'"), before.deployed)
    assert after.mounts["db", "/data"] == before.mounts["db", "/data"]
    assert after.mounts["web", "/app/data"].volume == before.mounts["db", "/data"].volume
    assert list(after.files("web", "/app")) == [".", "code", "compose.yaml"]


def test_a_read_only_directory_shows_the_volume_inside_it(shop: Path) -> None:
    found = Planned(shop, compose(web="'./site:/www:ro'", app="'./site/a/up:/up'"))
    inner = found.mounts["web", "/www/a/up"]
    assert (inner.volume, inner.read_only) == (found.mounts["app", "/up"].volume, True)
    assert list(found.files("web", "/www")) == [".", "a", "a/up"]


def test_only_files_visible_to_a_container_are_uploaded(shop: Path) -> None:
    written(shop, {".git/HEAD": "", ".env": "", "wiki/.git/HEAD": "", "a/x": "", "b/x": ""})
    text = compose("volumes: {v: }\n", web="'.:/app', 'v:/app/a', 'v:/app/b'", other="'./b:/b'")
    names = set(Planned(shop, text).files("web", "/app"))
    assert {".env", "wiki/.git/HEAD", "b/x"} <= names
    assert not {".git", "a/x"} & names


def test_a_global_service_gets_read_only_copies(shop: Path) -> None:
    written(shop, {"a.conf": ""})
    text = "services: {web: {image: a, deploy: {mode: global}, volumes: ['./a.conf:/a', './d:/d']}}"
    found = Planned(shop, text)
    assert [bool(each.layer and each.read_only) for each in found.mounts.values()] == [True, True]
    assert (found.errors, len(found.breaking)) == ("", 1)


def test_an_absolute_path_that_is_on_a_cell_stays_there(shop: Path) -> None:
    path = f"{shop}/media"
    found = Planned(shop, compose(web=f"'{path}:/m'"), DeployedMounts(host_paths={path}))
    assert (found.mounts["web", "/m"].host_folder, found.layers) == (path, {})


def test_a_renamed_directory_is_breaking_because_its_data_stays_behind(shop: Path) -> None:
    written(shop, {"a.conf": "", "b.conf": ""})
    first = Planned(shop, compose(web="'./data:/d', './a.conf:/c'"))
    (why,) = Planned(shop, compose(web="'./store:/d', './b.conf:/c'"), first.deployed).breaking
    assert f"lacks what containers wrote to volume {first.mounts['web', '/d'].volume}" in why


def test_a_change_of_kind_is_reported(shop: Path) -> None:
    layer = Planned(shop, compose(web="'./x:/x:ro'"))
    volume = Planned(shop, compose(web="'./x:/x'"), layer.deployed)
    assert "moves to the volume" in volume.notes
    read_only = Planned(shop, compose(web="'./x:/x:ro'"), volume.deployed)
    assert read_only.mounts["web", "/x"].volume == volume.mounts["web", "/x"].volume
    assert "stays on the existing volume" in read_only.notes
    written(shop, {"x": "now a file"})
    (why,) = Planned(shop, compose(web="'./x:/x'"), volume.deployed).breaking
    assert volume.mounts["web", "/x"].volume in why


@pytest.mark.parametrize(
    ("source", "name", "is_deployed"),
    [
        ("./data/db", "shop_data-db", True),
        ("./data/db", "shop_data-db", False),
        ("../shared", "shop_-home-ann-shared", True),
    ],
)
def test_the_volume_of_an_earlier_release_stays_attached(
    shop: Path, source: str, name: str, is_deployed: bool
) -> None:
    mounts = {("web", "/d"): VolumeMount(volume=name)} if is_deployed else {}
    found = Planned(shop, compose(web=f"'{source}:/d'"), DeployedMounts({name}, {name}, mounts))
    assert (found.mounts["web", "/d"].volume, found.breaking) == (name, [])


def test_a_named_volume_is_shared_only_if_an_earlier_release_did_so(shop: Path) -> None:
    text = compose("volumes: {data: }\n", one="'data:/v'", two="'./data:/v'")
    added = Planned(shop, text, DeployedMounts({"shop_data"}))
    assert (added.mounts["two", "/v"].volume != "shop_data", added.breaking) == (True, [])
    mounts = {("two", "/v"): VolumeMount(volume="shop_data")}
    earlier = Planned(shop, text, DeployedMounts({"shop_data"}, mounts=mounts))
    assert (earlier.mounts["two", "/v"].volume, len(earlier.breaking)) == ("shop_data", 1)


def test_unreadable_data_is_an_error_until_the_volume_has_data(
    shop: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    written(shop, {"app/db/rows": "", "app/code": ""})
    # Tests may run as root, who can read everything.
    monkeypatch.setattr(os, "access", lambda path, _: not str(path).endswith("/db"))
    first = Planned(shop, compose(web="'./app:/app'"))
    assert f"cannot read {shop}/app/db: permission denied" in first.errors
    later = Planned(shop, compose(web="'./app:/app'"), first.deployed)
    assert (later.errors, list(later.files("web", "/app"))) == ("", [".", "code"])


def test_too_many_files_are_rejected(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "LAYER_FILES_MAX", 3)
    written(shop, {f"site/{number}": "" for number in range(3)})
    assert "site has more than 3 files" in Planned(shop, compose(web="'./site:/s:ro'")).errors


def test_a_huge_file_is_rejected_before_it_is_read(shop: Path) -> None:
    with (shop / "disk").open("wb") as file:
        file.truncate((limits.LAYER_GIB_MAX << 30) + 1)
    assert "disk is larger than" in Planned(shop, compose(web="'./disk:/d:ro'")).errors


def test_databases_and_sockets_are_reported(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    written(shop, {"data/PG_VERSION": "15", "data/postmaster.pid": "1"})
    monkeypatch.chdir(shop)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("data/db.sock")
    found = Planned(shop, compose(web="'./data:/d'"))
    assert f"the database {shop}/data is copied only once" in found.notes
    assert "not uploaded, such as db.sock" in found.notes
    assert ["stop it cleanly" in each for each in found.breaking] == [True]


def test_binary_and_large_configs_are_uploaded(shop: Path) -> None:
    written(shop, {"jks": b"\0\xff", "large": "x" * 300_000, "small": "x"})
    text = (
        "services: {web: {image: app, configs: [{source: jks, mode: 288}, large, small]}}\n"
        "configs: {jks: {file: jks}, large: {file: large}, small: {file: small}}\n"
    )
    found = Planned(shop, text)
    modes = [stat.S_IMODE(found.files("web", path)["file"].mode) for path in ("/jks", "/large")]
    assert modes == [0o440, 0o444]
    (service,) = found.project.services
    assert [each.path for each in service.definition.volume_mounted_files] == ["/small"]


@pytest.mark.parametrize(
    ("given", "mode"),
    [("288", 0o440), ("256", 0o400), ("0440", 0o440), ("0o640", 0o640), ("600", 0o600)],
)
def test_a_mode_is_decimal_or_octal(shop: Path, given: str, mode: int) -> None:
    text = (
        f"services: {{web: {{image: app, secrets: [{{source: s.key, mode: {given}}}]}}}}\n"
        "secrets: {s.key: {environment: S}}\n"
    )
    found = project(shop, text, environment={"S": "x"})
    assert told(found, Conversion.REFUSED) == []
    assert int(found.services[0].definition.secrets[0].mode, 8) == mode


def test_the_digest_depends_on_content_mode_and_domain_only(shop: Path) -> None:
    def digest(domain: str = "shop") -> str:
        return file_layers.pack_layer(file_layers.scan_directory(shop).entries, domain).digest

    written(shop, {"a": "1"})
    digests = [digest()]
    os.utime(shop / "a", (1, 1))
    assert digest() == digests[0]
    digests.append(digest("blog"))
    (shop / "a").chmod(0o755)
    digests.append(digest())
    written(shop, {"a": "2"})
    assert len({*digests, digest()}) == 4


def test_a_file_that_changes_before_its_upload_is_detected(shop: Path) -> None:
    written(shop, {"a": "1"})
    layer = file_layers.pack_layer(file_layers.scan_directory(shop).entries, "shop")
    written(shop, {"a": "2"})
    with pytest.raises(file_layers.PackingError):
        [list(part()) for part in layer.image.parts.values()]
