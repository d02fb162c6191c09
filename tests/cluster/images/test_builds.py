"""Output directories become images. umoci, unpacking all layers, is the reference for the files."""

import asyncio
import os
import random
import shutil
import stat
import struct
import tarfile
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from diegod.cellruntime.builds.outputs import TaskOutputs
from diegod.cellruntime.builds.reserve import BuildReserve
from diegod.cellruntime.builds.trash import Trash
from diegod.cellruntime.images import base_sharing, umoci
from diegod.cellruntime.images.image import ImageError
from diegod.cellruntime.images.kept_images import read_manifest
from diegod.contracts.backend import DEFAULT_PATH, BackendError
from diegod.models import limits
from diegod.models.errors import DomainError
from diegod.v1.definition_pb2 import TaskDefinition
from tests.images.layers import add_layer, entry
from tests.images.packing import run
from tests.unit.cellruntime.images.test_image_copies import Ring

pytestmark = [pytest.mark.long, pytest.mark.root]
NET_BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10 | 1 << 7, 0, 0, 0)


class Cells:
    """Cell c0 builds. Cell c1 has only the images that it fetches from c0."""

    def __init__(self, directory, ring, stores, base):
        self.directory, self.ring, self.base = directory, ring, base
        self.images, self.other_images = stores
        self.imported = ring.cells["c0"].kept
        self.restart()

    def restart(self):
        self.trash = Trash(self.directory / "trash")
        self.outputs = TaskOutputs(
            self.directory / "outputs",
            self.trash,
            self.images,
            self.imported,
            asyncio.to_thread,
            BuildReserve(self.directory, 0),
        )
        self.outputs.open(["task"])

    async def prepare(self, domain="shop", **output) -> Path:
        await self.finish()
        task = TaskDefinition(domain=domain, rootfs=self.base, disk_mb=20, output_image=output)
        await self.outputs.prepare("task", task)
        return self.outputs.output_directory("task")

    async def store(self) -> str:
        rootfs = (await self.outputs.store("task")).rootfs
        self.ring.image.digest, self.ring.image.cell_ids[:] = rootfs.partition("@")[2], ["c0"]
        return rootfs

    async def finish(self):
        await self.outputs.release("task")
        self.images.release("task")
        await self.trash.empty()

    async def check_files(self, rootfs):
        """Check that both cells have the files that umoci unpacks, and an unchanged base."""
        layout = self.directory / "reference"
        layout.mkdir()
        umoci.write_layout(layout, self.imported.document(rootfs.partition("@")[2]))
        (layout / "blobs/sha256").symlink_to(self.imported.blobs / "sha256")
        run("umoci", "raw", "unpack", "--image", f"{layout}:image", str(layout / "rootfs"))
        expected = files_of(layout / "rootfs")
        shutil.rmtree(layout)
        for store in (self.images, self.other_images):
            image = await store.provide(rootfs, "instance")
            assert files_of(image.root) == expected
            assert image.base_root is None or files_of(image.base_root) == self.base_files
        return expected


def files_of(root: Path) -> dict[str, tuple]:
    found = {}
    for parent, directories, files in os.walk(root):
        for path in (Path(parent, name) for name in (*directories, *files)):
            status = path.lstat()
            content = os.readlink(path) if path.is_symlink() else None
            if stat.S_ISREG(status.st_mode):
                attributes = {name: os.getxattr(path, name) for name in os.listxattr(path)}
                content = (hash(path.read_bytes()), status.st_mtime_ns, attributes)
            found[str(path.relative_to(root))] = (
                status.st_mode,
                status.st_uid,
                status.st_gid,
                content,
            )
    return found


@pytest.fixture
async def cells(tmp_path, open_store, registry):
    ring = Ring(tmp_path, 2)
    async with AsyncExitStack() as stack:
        stores = [
            await stack.enter_async_context(open_store(folder=f"{name}-images", copies=cell.copies))
            for name, cell in ring.cells.items()
        ]
        base = await stores[0].resolve(f"docker://{registry.address}/app:1")
        cells = Cells(tmp_path, ring, stores, base)
        cells.base_files = files_of((await stores[0].provide(base, "task")).root)
        yield cells
        await cells.finish()


async def test_an_image_has_the_files_and_shares_its_base(cells, tmp_path):
    variables = {"PATH": "/app:${PATH}", "A": "${A}${UNSET}$A"}
    output = await cells.prepare(environment_variables=variables, command=["run"])
    (tmp_path / "host-file").write_text("of the host")
    (output / "link").symlink_to(tmp_path / "host-file")
    for name in ("new", "n" * 255, os.fsdecode(b"\xff\n")):
        (output / name).write_text("built")
        os.chown(output / name, 3_000_000, 7)
    os.setxattr(output / "new", "security.capability", NET_BIND_SERVICE)
    os.link(output / "new", output / "same")
    os.mkfifo(output / "pipe")
    written = files_of(output)
    rootfs = await cells.store()
    assert [each.name for each in cells.images.cached() if each.is_built] == [rootfs]
    files = await cells.check_files(rootfs)
    assert files.keys() == {*written, *cells.base_files}
    assert (files["link"], files["new"][:3]) == (written["link"], written["new"][:3])
    for store in (cells.images, cells.other_images):
        image = await store.provide(rootfs, "instance")
        assert (image.root / "bin/busybox").samefile(image.base_root / "bin/busybox")
        assert os.getxattr(image.root / "same", "security.capability") == NET_BIND_SERVICE
        assert image.config.environment == {"PATH": f"/app:{DEFAULT_PATH}", "A": "b$A"}
        assert (image.config.arguments, image.config.user) == (("run",), "1:1")
    for layer in read_manifest(cells.imported.document(image.digest)).layers[:-1]:
        cached = cells.images.blobs / layer.digest.replace(":", "/")
        assert cells.imported.path(layer.digest).samefile(cached)


def fill_randomly(directory: Path, chance: random.Random, outside: Path, depth: int = 2) -> None:
    for name in chance.sample(["bin", "busybox", "kept", "new", "app"], 3):
        path, kind = directory / name, chance.choice("fldd" if depth else "fl")
        if kind == "l":
            path.symlink_to(chance.choice([outside, "..", "bin"]))
            continue
        if kind == "d":
            path.mkdir()
            fill_randomly(path, chance, outside, depth - 1)
        else:
            path.write_bytes(chance.randbytes(chance.choice([0, 511, 512, 513])))
        os.chown(path, chance.randrange(3), chance.randrange(3))
        path.chmod(chance.randrange(0o10000))


async def test_any_entry_can_replace_one_of_the_base(cells, tmp_path):
    (tmp_path / "outside").mkdir()
    for seed in range(8):
        fill_randomly(await cells.prepare(), random.Random(seed), tmp_path / "outside")
        await cells.check_files(await cells.store())
    assert os.listdir(tmp_path / "outside") == []
    assert sum(not each.is_built for each in cells.other_images.cached()) == 1


async def test_sockets_and_other_attributes_are_omitted(cells):
    output = await cells.prepare()
    os.mknod(output / "socket", stat.S_IFSOCK)
    (output / "file").touch()
    os.setxattr(output / "file", "user.overlay.redirect", b"/new")
    files = await cells.check_files(await cells.store())
    assert "socket" not in files
    assert files["file"][3][2] == {}


async def test_invalid_output_is_rejected_and_deleted(cells, monkeypatch):
    monkeypatch.setattr(limits, "OUTPUT_FILES_MAX", 200)
    for script, error in {
        "touch .wh.bin": "marks a deleted file",
        "mknod bin c 0 0": "'/bin' is a device file",
        "truncate -s 100M sparse": "larger than 20 MB",
        f"mkdir -p {'a/' * 1200}": "128 components",
        "touch $(seq 201)": "more than 200 files",
    }.items():
        run("env", "-C", str(await cells.prepare()), "sh", "-c", script)
        with pytest.raises(BackendError, match=error):
            await cells.store()
    await cells.finish()
    assert not cells.imported.digests()
    assert os.listdir(cells.directory / "outputs") == os.listdir(cells.directory / "trash") == []


@pytest.mark.parametrize("is_finished", [False, True])
async def test_a_new_agent_stores_the_same_image(cells, is_finished):
    (await cells.prepare() / "file").write_bytes(bytes(10 << 20))
    first = asyncio.create_task(cells.store())
    while not first.done() and (is_finished or not any(cells.directory.glob("outputs/*/*/layer"))):
        await asyncio.sleep(0)
    first.cancel()
    await asyncio.wait([first])
    earlier = cells.outputs
    cells.restart()
    assert "file" in await cells.check_files(await cells.store())
    assert len(cells.imported.digests()) == 1
    await earlier.release("task")


async def test_a_pruned_image_is_unpacked_again_without_the_registry(cells, registry):
    await cells.prepare()
    rootfs = await cells.store()
    await cells.finish()
    image = await cells.images.provide(rootfs, "instance")
    await cells.images.free_space(1 << 60)
    assert image.base_root.exists()
    cells.images.release("instance")
    await cells.images.remove([image.base_root.parent.name])
    assert cells.images.cached() == []
    layer = read_manifest(cells.imported.document(image.digest)).layers[0].digest
    pulls = registry.fetched(layer)
    assert await cells.check_files(rootfs) == cells.base_files
    assert registry.fetched(layer) == pulls


async def test_a_base_that_cannot_be_cloned_is_unpacked(cells, monkeypatch):
    async def fail(base, rootfs):
        (rootfs / "partial").mkdir(parents=True)
        return False

    monkeypatch.setattr(base_sharing, "clone", fail)
    await cells.prepare()
    assert await cells.check_files(await cells.store()) == cells.base_files


async def test_an_image_belongs_to_its_domain(cells):
    await cells.prepare()
    rootfs = await cells.store()
    digest = rootfs.partition("@")[2]
    with pytest.raises(ImageError, match="does not belong to domain blog"):
        await cells.prepare("blog", base=f"docker://localhost/other@{digest}")
    with pytest.raises(DomainError, match="only a cell may set"):
        await cells.ring.cells["c1"].take(cells.imported.document(digest))
    await cells.prepare("blog")
    assert digest not in await cells.store()
    (await cells.prepare(base=rootfs) / "second").touch()
    assert "second" in await cells.check_files(await cells.store())


async def test_a_cell_deletes_an_image_that_the_cluster_has_removed(cells):
    await cells.prepare()
    await cells.store()
    await cells.finish()
    cell = cells.ring.cells["c0"]
    cell.cached, cell.remove = cells.images.cached, cells.images.remove
    cells.ring.image.digest = f"sha256:{'0' * 64}"
    for is_stored in (True, False):
        await cell.copies.check()
        assert any(each.is_built for each in cells.images.cached()) == is_stored
        assert bool(os.listdir(cells.imported.blobs / "sha256")) == is_stored
        cell.clock.advance(7200)


@pytest.mark.parametrize("compression", ["gzip", "zstd"])
async def test_an_oci_layout_is_stored_with_its_config(cells, layout, compression):
    target = f"oci:{await cells.prepare(oci_layout=True)}:image"
    run("skopeo", "copy", f"--dest-compress-format={compression}", f"oci:{layout}:app", target)
    image = await cells.other_images.provide(await cells.store(), "instance")
    assert files_of(image.root) == cells.base_files
    config = run("skopeo", "inspect", "--config", "--raw", target)
    assert image.root.with_name("config.json").read_text().strip() == config.strip()


async def test_the_layers_of_an_oci_layout_do_not_change_the_shared_base(cells, layout):
    output = await cells.prepare(oci_layout=True)
    base = await cells.images.provide(cells.base, "task@from")
    run("skopeo", "copy", f"oci:{layout}:app", f"oci:{output}:image")
    link = entry("link", tarfile.LNKTYPE, linkname="bin/busybox", mode=0o777, uid=5)
    add_layer(
        output, "image", [link, entry("link", size=3), entry("new", size=9), entry("kept/.wh.new")]
    )
    for layer, _ in (await cells.images.blobs_of(base)).layers:
        (output / "blobs" / layer.digest.replace(":", "/")).unlink()
    rootfs = await cells.store()
    assert "kept/new" not in await cells.check_files(rootfs)
    assert (await cells.images.provide(rootfs, "instance")).base_root == base.root


async def test_an_invalid_oci_layout_is_rejected(cells, layout):
    largest = "$(ls -S blobs/*/* | head -1)"
    for script, error in {
        "rm index.json; mkfifo index.json": "no regular file index.json",
        "echo [ >index.json": "not JSON",
        f"cp {layout}/index.json .": "one image, not 2",
        f"rm -r blobs; ln -s {layout}/blobs": "no regular file blobs",
        f"ln -sf {layout}/{largest} {largest}": "no regular file blobs",
        f"printf x 1<>{largest}": "does not match its digest",
        f"truncate -s 100M {largest}": "larger than 20 MB",
    }.items():
        output = await cells.prepare(oci_layout=True)
        run("skopeo", "copy", f"oci:{layout}:app", f"oci:{output}:image")
        run("env", "-C", str(output), "sh", "-c", script)
        with pytest.raises(BackendError, match=error):
            await cells.store()
    assert not cells.imported.digests()
