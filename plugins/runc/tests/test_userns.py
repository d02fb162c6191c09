"""File ownership with user namespaces, inside the container and on the host."""

import os
from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError, ContainerOptions, Exit, Mount, SecretFile
from diegod.oci import rootfs, userns
from diegod.oci.userns import FIRST_ID, OwnIds
from diegod.testing.backend_bench import Bench, output

OPTIONS = ContainerOptions(user_namespace=True)


def owners(path: Path) -> tuple[int, int]:
    found = path.lstat()
    return found.st_uid, found.st_gid


@pytest.fixture
def image(busybox: Path, tmp_path: Path) -> Path:
    """An image with files of several users, including a setuid file."""
    image = tmp_path / "image"
    for directory in ("bin", "etc", "srv/data", "tmp"):
        (image / directory).mkdir(parents=True)
    (image / "bin/sh").write_bytes((busybox / "bin/busybox").read_bytes())
    (image / "bin/busybox").symlink_to("sh")
    (image / "srv/data/of-33").write_text("33")
    for name, owner in (("bin/sh", 0), ("srv/data", 33), ("srv/data/of-33", 33)):
        os.chown(image / name, owner, owner)
    (image / "bin/sh").chmod(0o4755)
    return image


@pytest.mark.root
async def test_files_keep_their_owners_inside_a_user_namespace(
    bench: Bench, image: Path, tmp_path: Path
) -> None:
    """This covers the image, volumes, host directories, tmpfs and the backend's own files."""
    shared = tmp_path / "shared"
    shared.mkdir()
    os.chown(shared, 33, 33)
    paths = (
        *("/bin/sh", "/etc/hosts", "/etc", "/srv/data/of-33", "/srv/data"),
        *("/srv/new", "/shared", "/memory", "/sys/class"),
    )
    show_owners = f'for f in {" ".join(paths)}; do busybox stat -c "%u:%g %n" $f; done'
    written = "busybox touch /shared/new /srv/new/file /memory/file"
    script = f"exec 2>&1; {show_owners}; {written} && busybox cat /run/key"
    mounts = (Mount("/shared", shared), Mount("/memory", mode=0o700))
    secret = SecretFile("/run/key", b"1234", mode=0o400)
    options = ContainerOptions(
        user_namespace=True, volumes=["/srv/data", "/srv/new"], mounts=mounts
    )
    agent = await bench.agent()
    spec = bench.spec(
        "/bin/sh", "-c", script, rootfs=f"dir:{image}", options=options, secret_files=[secret]
    )
    assert (await bench.run(agent, spec)).exit == Exit(0), output(spec)
    expected = ["0:0", "0:0", "0:0", "33:33", "33:33", "0:0", "33:33", "0:0", "65534:65534"]
    assert output(spec).decode().split()[::2] == [*expected, "1234"]
    assert owners(shared / "new") == (0, 0)
    await agent.destroy(spec.handle)
    assert owners(image / "srv/data/of-33") == (33, 33)
    assert (shared / "new").exists()


@pytest.mark.root
async def test_new_volume_is_filled_with_the_images_files_and_owners(
    bench: Bench, image: Path, tmp_path: Path
) -> None:
    """The volume outlives the container, and the next container may have no user namespace."""
    kept = tmp_path / "kept"
    agent = await bench.agent()
    for user_namespace in (True, False):
        mount = Mount("/srv/data", kept, is_new=user_namespace)
        options = ContainerOptions(user_namespace=user_namespace, mounts=(mount,))
        script = "busybox stat -c %u:%g /srv/data /srv/data/of-33"
        spec = bench.spec("/bin/sh", "-c", script, rootfs=f"dir:{image}", options=options)
        assert (await bench.run(agent, spec)).exit == Exit(0), output(spec)
        assert output(spec) == b"33:33\n33:33\n"
        await agent.destroy(spec.handle)
        assert owners(kept / "of-33") == (33, 33)


@pytest.mark.root
def test_file_owners_are_mapped_by_an_overlay_layer_without_id_mapped_mounts(
    image: Path, tmp_path: Path
) -> None:
    """Each file gets a mapped owner, but its content is not copied."""
    (image / "srv/data/of-33").write_bytes(bytes(8 << 20))
    ids = OwnIds(tmp_path / "ids", tmp_path / "owners", "5.4.0-generic")
    bundle = tmp_path / "bundle"
    bundle.mkdir()
    root = ids.mount_rootfs(image, bundle, {"hosts": ""})
    try:
        found = [owners(root / name) for name in ("bin/sh", "bin/busybox", "etc/hosts", "srv/data")]
        assert found == [(FIRST_ID,) * 2] * 3 + [(FIRST_ID + 33,) * 2]
        assert (root / "bin/sh").stat().st_mode & 0o7777 == 0o4755
        assert (root / "srv/data/of-33").stat().st_size == 8 << 20
        written = sum(file.stat().st_blocks * 512 for file in ids.layers.glob("**/*"))
        assert written < 1 << 20
        (root / "bin/sh").write_text("changed")
    finally:
        rootfs.tear_down(bundle)
    bundle.mkdir()
    try:  # the next container reuses the layer
        assert owners(ids.mount_rootfs(image, bundle, {}) / "bin/sh") == (FIRST_ID,) * 2
    finally:
        rootfs.tear_down(bundle)
    assert len(list(ids.layers.iterdir())) == 1
    assert b"changed" not in (image / "bin/sh").read_bytes()[:7]
    assert owners(image / "srv/data") == (33, 33)


@pytest.mark.root
async def test_user_id_outside_the_namespace_is_rejected(bench: Bench) -> None:
    agent = await bench.agent()
    spec = bench.spec("true", user="100000", options=OPTIONS)
    with pytest.raises(BackendError, match=r"ID 100000 is too large: .* below 65536"):
        await agent.prepare(spec)
    await agent.destroy(spec.handle)


@pytest.mark.root
async def test_process_can_reopen_its_output_after_switching_users(bench: Bench) -> None:
    """Servers open /dev/stdout for their log after they have dropped privileges."""
    words = "echo $(id -u) >/dev/stdout && echo >/dev/stderr"
    agent = await bench.agent()
    for options in (ContainerOptions(), OPTIONS):
        spec = bench.spec("su", "nobody", "-s", "/bin/sh", "-c", words, options=options)
        assert (await bench.run(agent, spec)).exit == Exit(0), output(spec)
        assert output(spec) == b"65534\n"


def test_error_names_the_sysctl_if_user_namespaces_are_disabled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    setting = tmp_path / "max_user_namespaces"
    setting.write_text("0\n")
    monkeypatch.setattr(userns, "_NAMESPACES_MAX", setting)
    with pytest.raises(BackendError, match=r"sysctl -w user\.max_user_namespaces"):
        OwnIds(tmp_path / "ids", tmp_path).enter_new()
