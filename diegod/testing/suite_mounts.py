"""Backend suite: the fields of `Mount`.

Each test is skipped unless the backend lists its feature in `Capabilities.mounts`.
"""

import os
import re
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.contracts.backend import BackendError, ContainerBackend, ContainerOptions, Mount
from diegod.testing.backend_bench import Bench, output
from diegod.testing.capability_skips import declared
from diegod.testing.suite_fixtures import SuiteFixtures
from diegod.world.programs import run_program


def _volume(parent: Path) -> Path:
    """A volume with the directory `public`, next to a directory that no container may see."""
    for name, text in (("volume/public", "page"), ("volume", "private"), ("host", "host")):
        (parent / name).mkdir(parents=True, exist_ok=True)
        (parent / name / "file").write_text(f"{text}\n")
    return parent / "volume"


def _copy_flock(volume: Path) -> str:
    """Copy the host's flock, which busybox can lack. Return its command for a mount at /data."""
    if (program := shutil.which("flock")) is None:
        pytest.skip("needs flock, of util-linux")
    listed = run_program(["ldd", program], 30.0).text
    files = [
        Path(shutil.copy(each, volume)).name for each in (program, *re.findall(r"/\S+", listed))
    ]
    loaders = (f"/data/{each} --library-path /data " for each in files if each.startswith("ld-"))
    return f"{next(loaders, '')}/data/flock"


class MountsSuite(SuiteFixtures):
    """Tests of file locks, subpaths, new volumes and tmpfs options."""

    def _needs_mounts(self, backend: ContainerBackend, feature: str) -> None:
        declared(feature in backend.capabilities.mounts, feature)

    async def test_a_file_lock_reaches_other_containers_if_that_is_declared(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        declared("mounts" in backend.capabilities.options, "mounts")
        volume = _volume(tmp_path)
        flock, options = _copy_flock(volume), ContainerOptions(mounts=[Mount("/data", volume)])
        script = f"exec 9>/data/lock; {flock} -n 9; echo $?"
        holder = bench.spec("/bin/sh", "-c", f"{script}; sleep 1000", options=options)
        await bench.start(backend, holder)
        await bench.wait_for_output(holder, b"0\n")
        second = bench.spec("/bin/sh", "-c", script, options=options)
        await bench.run(backend, second)
        is_shared = backend.capabilities.shared_file_locks
        assert output(second) == (b"1\n" if is_shared else b"0\n"), (
            f"Capabilities.shared_file_locks must be {not is_shared}"
        )

    async def test_a_subpath_mounts_one_directory_or_file(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "subpath")
        volume = _volume(tmp_path)
        (volume / "current").symlink_to("public")
        mounts = [
            Mount("/site", volume, read_only=True, subpath="current"),
            Mount("/new/name", volume, subpath="public/file"),
            Mount("/made", volume, subpath="a/b", create_subpath=True),
            Mount("/all", volume),
            Mount("/all/public", volume, read_only=True, subpath="public"),
        ]
        script = (
            "ls /site; cat /new/name; touch /site/no /all/public/no /made/yes; echo 2 >>/new/name"
        )
        spec = bench.spec("/bin/sh", "-c", script, options=ContainerOptions(mounts=mounts))
        await bench.run(backend, spec)
        await backend.destroy(spec.handle)
        assert output(spec) == b"file\npage\n"
        assert [each.name for each in (volume / "public").iterdir()] == ["file"]
        assert (volume / "public/file").read_text() == "page\n2\n"
        assert (volume / "a/b/yes").exists()

    async def test_a_descriptor_is_mounted_without_its_hidden_paths(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "descriptor")
        volume = _volume(tmp_path)
        (volume / "disk").mkdir()
        opened = [
            os.open(each, os.O_RDONLY) for each in (volume, tmp_path / "host", volume / "file")
        ]
        top, disk, file = (Path(f"/proc/self/fd/{each}") for each in opened)
        moved = volume.rename(tmp_path / "moved")
        volume.symlink_to(tmp_path / "host")
        inner = [Mount("disk", disk, True), Mount("file", None, True), Mount("public", None, True)]
        mounts = [
            Mount("/tree", top, is_descriptor=True, inner=inner),
            Mount("/name", file, read_only=True, is_descriptor=True),
        ]
        script = "cd /tree; cat file public/file disk/file /name; touch public/no disk/no yes"
        spec = bench.spec("/bin/sh", "-c", script, options=ContainerOptions(mounts=mounts))
        try:
            await bench.run(backend, spec)
            assert (moved / "public/file").exists()  # nothing is hidden on the host
            await backend.destroy(spec.handle)
        finally:
            for each in opened:
                os.close(each)
        assert output(spec) == b"host\nprivate\n"
        assert [each.name for each in (tmp_path / "host").iterdir()] == ["file"]
        assert (moved / "yes").exists()

    async def test_a_subpath_that_is_missing_or_leaves_its_source_is_rejected(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "subpath")
        volume = _volume(tmp_path)
        (volume / "link").symlink_to(tmp_path / "host")
        for subpath in ("missing", "link"):
            options = ContainerOptions(mounts=[Mount("/site", volume, subpath=subpath)])
            with pytest.raises(BackendError, match=subpath):
                await bench.start(backend, bench.spec("true", options=options))

    async def test_a_link_that_replaces_a_subpath_before_the_start_is_not_followed(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "subpath")
        volume = _volume(tmp_path)
        options = ContainerOptions(mounts=[Mount("/site", volume, subpath="public")])
        spec = bench.spec("cat", "/site/file", options=options)
        await backend.prepare(spec)
        await backend.create(spec)
        (volume / "public").rename(volume / "old")
        (volume / "public").symlink_to(tmp_path / "host")
        await backend.start(spec.handle)
        await bench.in_time(backend.wait(spec.handle))
        assert output(spec) == b"page\n"

    async def test_a_new_or_empty_volume_is_filled_unless_it_has_no_copy(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "no_copy")
        outer, inner, empty = (tmp_path / name for name in ("outer", "inner", "empty"))
        empty.mkdir()
        mounts = [
            Mount("/etc", outer, is_new=True, no_copy=True),
            Mount("/bin", empty, fill_if_empty=True),
            Mount("/etc/inner", inner, is_new=True),
        ]
        spec = bench.spec("touch", "/etc/inner/made", options=ContainerOptions(mounts=mounts))
        await bench.run(backend, spec)
        assert not (outer / "passwd").exists()
        assert not (outer / "inner/made").exists()
        assert (inner / "made").exists()
        assert (empty / "busybox").exists()

    async def test_only_an_empty_volume_of_root_is_given_to_the_user(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "chown_if_empty")
        for name in ("empty", "used/data", "owned"):
            (tmp_path / name).mkdir(parents=True)
        os.chown(tmp_path / "owned", 7, 7)
        mounts = [
            Mount("/new", tmp_path / "new", is_new=True),
            Mount("/new/empty", tmp_path / "empty"),
            Mount("/part", tmp_path / "part", is_new=True, subpath="a", create_subpath=True),
            Mount("/used", tmp_path / "used"),
            Mount("/bin", tmp_path / "copied", is_new=True),
            Mount("/owned", tmp_path / "owned"),
        ]
        options = ContainerOptions(mounts=[replace(each, chown_if_empty=True) for each in mounts])
        paths = [each.path for each in mounts]
        spec = bench.spec("stat", "-c", "%u:%g", *paths, user="101:102", options=options)
        await bench.run(backend, spec)
        assert output(spec).split() == [*[b"101:102"] * 3, b"0:0", b"0:0", b"7:7"]

    async def test_a_volume_of_the_image_is_created_in_a_volume_with_other_data(
        self, bench: Bench, backend: ContainerBackend, tmp_path: Path
    ) -> None:
        self._needs_mounts(backend, "image_volumes")
        volume = _volume(tmp_path)
        mount = Mount("/srv", volume, image_volumes=["db/data", "public"], chown_if_empty=True)
        options = ContainerOptions(mounts=[mount])
        await bench.run(backend, bench.spec("touch", "/srv/db/data/a", user="7", options=options))
        assert (volume / "db/data/a").exists()
        assert (volume / "public").stat().st_uid == 0

    async def test_a_tmpfs_has_an_owner_or_is_read_only(
        self, bench: Bench, backend: ContainerBackend
    ) -> None:
        self._needs_mounts(backend, "tmpfs_access")
        mounts = [Mount("/own", mode=0o770, uid=101, gid=102), Mount("/fixed", read_only=True)]
        script = "stat -c '%u %g %a' /own; touch /fixed/no || echo read-only"
        spec = bench.spec("/bin/sh", "-c", script, options=ContainerOptions(mounts=mounts))
        await bench.run(backend, spec)
        assert output(spec) == b"101 102 770\nread-only\n"
