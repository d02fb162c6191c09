"""Volume options, anonymous volumes, `volumes_from` and tmpfs options."""

from pathlib import Path

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.exporting import exported
from diegod.specs.compose.service import ComposeService
from diegod.specs.compose.storage.anonymous_volumes import attach_volumes, make_ephemeral
from diegod.specs.compose.storage.volumes_from import copy_mounts
from diegod.v1.definition_pb2 import Tmpfs, VolumeMount
from diegod.v1.record_pb2 import Volume
from tests.unit.specs.compose.projects import lrp, project, told


def web(fields: str, more: str = "volumes: {data: }") -> str:
    return f"services:\n  web: {{image: app, {fields}}}\n{more}\n"


def attached(folder: Path, compose: str, *of_image: str, prefix: str = "") -> ComposeService:
    found = project(folder, compose, {"Dockerfile": "FROM scratch"})
    assert told(found, Conversion.REFUSED) == []
    attach_volumes(found.services[0], of_image, prefix)
    return found.services[0]


def kinds(service: ComposeService) -> dict[str, str | None]:
    return {each.path: each.WhichOneof("source") for each in service.definition.volume_mounts}


def test_options_reach_the_definition_and_survive_an_export(tmp_path: Path) -> None:
    compose = web(
        "tmpfs: ['/run:exec,mode=0770,uid=101,gid=7,size=2m,ro'], volumes: ['data:/a:nocopy', "
        "{type: volume, source: data, target: /b, volume: {subpath: public}, x-no-locks: true}, "
        "{type: tmpfs, target: /c, tmpfs: {mode: 0700}}]"
    )
    run = Tmpfs(size_mb=2, mode="0770", executable=True, uid=101, gid=7)
    expected = [
        VolumeMount(path="/a", volume="shop_data", no_copy=True),
        VolumeMount(path="/b", volume="shop_data", subpath="public", no_locks=True),
        VolumeMount(path="/c", tmpfs=Tmpfs(mode="0700")),
        VolumeMount(path="/run", tmpfs=run, read_only=True),
    ]
    first = lrp(project(tmp_path, compose))
    again = lrp(project(tmp_path, exported([first])[0]))
    for each in (first, again):
        assert sorted(each.volume_mounts, key=lambda mount: mount.path) == expected


@pytest.mark.parametrize(
    ("fields", "more", "reason"),
    [
        ("volumes: [{source: data, target: /a, volume: {subpath: ../x}}]", "", "relative path"),
        ("volumes: [{source: data, target: /a, volume: {subpth: x}}]", "", "subpath"),
        ("volumes: [{target: /a, volume: {subpath: x}}]", "", "requires a volume"),
        ("volumes: [{type: tmpfs, target: /a, tmpfs: {mode: 099}}]", "", "not a file mode"),
        ("tmpfs: /a:uid=me", "", "not an integer"),
        ("volumes_from: [nobody]", "", "nobody"),
        ("volumes: [a.b:/a]", "volumes: {a.b: , a-b: }", "same name"),
        ("volumes: [v:/a]", "volumes: {v: {driver_opts: {o: bind}}}", "requires `device`"),
    ],
)
def test_invalid_options_are_rejected(tmp_path: Path, fields: str, more: str, reason: str) -> None:
    found = project(tmp_path, web(fields, more or "volumes: {data: }"))
    assert reason in told(found, Conversion.REFUSED)[0]


def test_each_anonymous_path_gets_its_own_volume(tmp_path: Path) -> None:
    compose = web("volumes: [/a/b, /a-b/, 'data:/named'], tmpfs: /run")
    service = attached(tmp_path, compose, "/a/b/", "db", "/named", "/run", "/sys/fs/cgroup", "/")
    mounts = [each for each in service.definition.volume_mounts if each.per_instance]
    assert [each.path for each in mounts] == ["/a/b", "/a-b", "/db"]
    assert {service.volumes[each.volume].origin for each in mounts} == {Volume.ANONYMOUS}
    assert len(service.volumes) == 4
    other = attached(tmp_path, compose, "db", prefix="test-")
    assert service.volumes.keys() & other.volumes.keys() == {"shop_data"}


def test_the_name_of_an_anonymous_volume_never_changes(tmp_path: Path) -> None:
    """Deployed projects find their data by this name."""
    service = attached(tmp_path, web("init: true"), "/var/lib/db")
    assert [*service.volumes] == ["shop_web_var-lib-db-35319b5c"]


def test_files_installed_by_a_build_come_from_each_new_image(tmp_path: Path) -> None:
    volumes = "volumes: ['data:/app', /app/node_modules, /app/uploads, /other/node_modules]"
    built = attached(tmp_path, web(f"build: ., {volumes}"))
    assert kinds(built) == {
        "/app": "volume",
        "/app/node_modules": "ephemeral",
        "/app/uploads": "volume",
        "/other/node_modules": "ephemeral",
    }
    assert set(kinds(attached(tmp_path, web(volumes))).values()) == {"volume"}


def test_jobs_and_one_off_containers_do_not_use_the_data_of_a_replica(tmp_path: Path) -> None:
    volumes = "volumes: ['data:/app', /app/cache, /scratch]"
    job = attached(tmp_path, web(f"deploy: {{mode: replicated-job}}, {volumes}"), "/db")
    one_off = attached(tmp_path, web(volumes), "/db")
    make_ephemeral(one_off.definition)
    assert kinds(job) == {"/app": "volume", "/app/cache": "ephemeral", "/scratch": "ephemeral"}
    assert kinds(one_off) == {**kinds(job), "/db": "ephemeral"}


def test_a_global_service_reports_that_it_loses_the_data(tmp_path: Path) -> None:
    service = attached(tmp_path, web("deploy: {mode: global}"), "/db")
    assert not service.volumes
    assert [each.path for each in service.log.breaking] == ["services.web.image"]


def test_volumes_from_mounts_the_directory_of_the_first_replica(tmp_path: Path) -> None:
    more = (
        "  copy: {image: app, volumes_from: ['web:ro'], volumes: ['data:/own']}\nvolumes: {data: }"
    )
    source, copy = project(tmp_path, web("volumes: [/db, /own], tmpfs: /run", more)).services
    attach_volumes(source, (), "")
    copy_mounts(copy, copy.mounts.volumes_from[0], source.definition.volume_mounts)
    assert list(copy.definition.volume_mounts) == [
        VolumeMount(path="/own", volume="shop_data"),
        VolumeMount(path="/db", volume=source.definition.volume_mounts[0].volume, read_only=True),
    ]


def test_driver_options_create_a_bind_mount(tmp_path: Path) -> None:
    more = "volumes: {nas: {driver: local, driver_opts: {type: none, o: bind, device: /srv/nas}}}"
    found = project(tmp_path, web("volumes: ['nas:/d:ro']", more))
    assert list(lrp(found).volume_mounts) == [
        VolumeMount(path="/d", host_folder="/srv/nas", read_only=True)
    ]
    assert found.volumes == ()


def test_a_tmpfs_volume_is_in_memory_unless_it_is_shared(tmp_path: Path) -> None:
    more = "volumes: {v: {driver_opts: {type: tmpfs, device: tmpfs, o: 'size=8m,uid=5'}}}"
    alone = project(tmp_path, web("volumes: ['v:/d']", more))
    assert lrp(alone).volume_mounts[0].tmpfs == Tmpfs(size_mb=8, uid=5, executable=True)
    assert alone.volumes == ()
    shared = project(tmp_path, web("volumes: ['v:/d'], scale: 2", more))
    assert lrp(shared).volume_mounts[0].volume == "shop_v"
    assert [each.path for each in shared.log.breaking] == ["services.web.volumes[0]"]


def test_a_build_output_below_a_volume_still_comes_from_each_new_image(tmp_path: Path) -> None:
    service = attached(tmp_path, web("build: ., volumes: ['data:/app']"), "/app/node_modules")
    assert kinds(service) == {"/app": "volume", "/app/node_modules": "ephemeral"}
