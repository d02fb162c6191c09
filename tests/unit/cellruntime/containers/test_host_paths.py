"""A cell opens only what is granted, and hides its own directories."""

import os
from pathlib import Path

import pytest

from diegod.cellruntime.containers import mount_table
from diegod.cellruntime.containers.host_access import HostGuard
from diegod.cellruntime.containers.host_paths import HostPaths
from diegod.cellruntime.core.keys import TaskKey
from diegod.cellruntime.core.work import ContainerWork
from diegod.contracts.backend import BackendError
from diegod.models.settings.grants import stored_grants
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Cell


@pytest.fixture
def mount(tmp_path):
    """Return a function that opens a path. diegod's data is in lib/deep/diegod."""
    (tmp_path / "lib/deep/diegod").mkdir(parents=True)
    (tmp_path / "site").mkdir()
    (tmp_path / "private").mkdir()
    paths = HostPaths(Cell(), [tmp_path / "lib/deep/diegod", tmp_path / "later/alerts"])
    handles = []

    async def opened(path, *granted, read_only=False):
        definition = TaskDefinition(domain="shop")
        definition.volume_mounts.add(
            path="/x", host_folder=f"{tmp_path}/{path}", read_only=read_only
        )
        grants = stored_grants(f"path={tmp_path}/{each}" for each in granted)
        work = ContainerWork(TaskKey("t", len(handles)), definition, grants=grants)
        handles.append(work.handle)
        return (await paths.provide(work))["/x"]

    yield opened
    for handle in handles:
        paths.release(handle)


async def test_a_missing_directory_is_created_and_a_later_link_changes_nothing(mount, tmp_path):
    found = await mount("site/a/b", "site")
    (tmp_path / "site/a").rename(tmp_path / "site/moved")
    (tmp_path / "site/a").symlink_to("/")
    assert found.source.samefile(tmp_path / "site/moved/b")


@pytest.mark.parametrize("target", ["private", "missing"])
@pytest.mark.parametrize("granted", ["site", "site/link"])
async def test_a_link_does_not_leave_the_grant(mount, tmp_path, target, granted):
    (tmp_path / "site/link").symlink_to(tmp_path / target)
    with pytest.raises(BackendError):
        await mount("site/link/new", granted)
    assert not (tmp_path / target / "new").exists()


async def test_a_link_may_point_to_another_grant_with_the_same_access(mount, tmp_path):
    (tmp_path / "site/link").symlink_to(tmp_path / "private")
    assert (await mount("site/link", "site", "private")).source.samefile(tmp_path / "private")
    with pytest.raises(BackendError, match="symbolic link"):
        await mount("site/link", "site", "private:ro")


async def test_no_grant_includes_a_directory_of_diegod(mount, tmp_path):
    (tmp_path / "site/link").symlink_to(tmp_path / "lib/deep/diegod")
    for path in ("lib/deep/diegod", "lib/deep/diegod/new", "site/link"):
        with pytest.raises(BackendError, match="directory of diegod"):
            await mount(path, "", "lib/deep/diegod")
    inner = (await mount("lib", "lib")).inner
    assert [(each.path, each.source is None) for each in inner] == [
        ("deep", False),
        ("deep/diegod", True),
    ]


async def test_a_container_cannot_create_a_path_that_diegod_will_use(mount):
    with pytest.raises(BackendError, match="could replace"):
        await mount("", "")
    assert [each.path for each in (await mount("", "", read_only=True)).inner] == [
        "lib/deep/diegod"
    ]


async def test_a_special_file_is_rejected(mount, tmp_path):
    os.mkfifo(tmp_path / "site/pipe")
    with pytest.raises(BackendError, match="neither a directory nor a regular file"):
        await mount("site/pipe", "site")


def test_another_mount_of_a_part_of_a_directory_is_found():
    mounts = [
        mount_table.MountTableEntry("8:1", Path("/"), Path("/"), "ext4"),
        mount_table.MountTableEntry("8:1", Path("/var/lib/diegod/volumes"), Path("/mnt/v"), "ext4"),
        mount_table.MountTableEntry("8:2", Path("/var/lib/diegod"), Path("/mnt/other"), "ext4"),
    ]
    assert [*mount_table.aliases(mounts, [Path("/var/lib/diegod")])] == [Path("/mnt/v")]


def test_the_cell_checks_grants_even_if_the_bbs_did_not():
    definition = TaskDefinition(domain="shop", container={"privileged": True})
    with pytest.raises(BackendError, match="no grant on this cell for privileged"):
        HostGuard().check(Cell(), ContainerWork(TaskKey("t", 1), definition))
    grants = stored_grants(["privileged"])
    HostGuard().check(Cell(), ContainerWork(TaskKey("t", 1), definition, grants=grants))
