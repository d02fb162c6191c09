"""Container options specific to runc: rejected options, file owners and non-root users."""

import asyncio
import os
from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError, ContainerOptions, Exit, Mount
from diegod.oci import host, syscalls
from diegod.oci.rootfs import tear_down
from diegod.oci.volumes import attach
from diegod.testing.backend_bench import Bench, output

pytestmark = pytest.mark.root


async def test_disallowed_capability_is_rejected_by_prepare(bench: Bench) -> None:
    """The error comes before anything starts, and `destroy` leaves nothing behind."""
    spec = bench.spec("true", options=ContainerOptions(add_capabilities=["NET_ADMIN"]))
    agent = await bench.agent()
    with pytest.raises(BackendError, match=r"allow_capabilities = .* under \[backends.runc\]"):
        await agent.prepare(spec)
    await agent.destroy(spec.handle)
    assert list(await agent.handles()) == []


async def test_non_root_user_has_an_added_capability(bench: Bench) -> None:
    options = ContainerOptions(add_capabilities=["CHOWN"])
    script = ">/tmp/own; chown 0:0 /tmp/own && ls -ln /tmp/own; grep CapEff /proc/self/status"
    spec = bench.spec("/bin/sh", "-c", script, user="nobody", options=options)
    await bench.run(await bench.agent(), spec)
    words = output(spec).split()
    assert words[2:4] == [b"0", b"0"]
    assert words[-1] == b"0000000000000001"


async def test_a_volume_keeps_owner_mode_and_links(
    bench: Bench, busybox: Path, tmp_path: Path
) -> None:
    """The volume's path is a symbolic link in the image, which resolves inside the image."""
    image = tmp_path / "image"
    (image / "srv/data/sub").mkdir(parents=True)
    (image / "srv/data/link").symlink_to("sub")
    for path in ("srv/data", "srv/data/sub"):
        os.chown(image / path, 70, 71)
    (image / "srv/data").chmod(0o750)
    (image / "bin").symlink_to("/box")
    (image / "box").mkdir()
    (image / "box/sh").write_bytes((busybox / "bin/busybox").read_bytes())
    (image / "box/sh").chmod(0o755)
    (image / "data").symlink_to("/srv/data")
    script = 'for f in /data/. /data/sub /data/link; do busybox stat -c "%a %u:%g %F" $f; done'
    options = ContainerOptions(volumes=["/data", "/data/sub/inner"])
    spec = bench.spec(
        *("/bin/sh", "-c", f"exec 2>&1; {script}; echo >/srv/data/sub/inner/new"),
        rootfs=f"dir:{image}",
        options=options,
    )
    agent = await bench.agent()
    assert (await bench.run(agent, spec)).exit == Exit(0)
    assert output(spec).splitlines() == [
        b"750 70:71 directory",
        b"755 70:71 directory",
        b"777 0:0 symbolic link",
    ]
    assert await agent.read_file(spec.handle, "/data/sub/inner/new", 9) == b"\n"
    assert not (image / "srv/data/sub/inner").exists()
    await agent.destroy(spec.handle)
    assert str(spec.directory) not in Path("/proc/self/mountinfo").read_text()


async def test_agent_that_uses_an_init_adopts_a_container_started_without_one(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On a host without an init program, the command runs as PID 1."""
    if not host.init():
        pytest.skip("needs tini")
    with monkeypatch.context() as patched:
        patched.setattr("diegod.oci.host.init", lambda: "")
        agent = await bench.agent()
        assert "init" not in agent.capabilities.options
        script = "trap 'exit 7' TERM; echo $$; while :; do sleep 0.05; done"
        spec = bench.spec("/bin/sh", "-c", script)
        await bench.start(agent, spec)
        await bench.wait_for_output(spec, b"1\n")
    heir = await bench.agent()
    assert "init" in heir.capabilities.options
    assert (await heir.exec(spec.handle, ["true"], {}, 10)).status == 0
    await heir.signal(spec.handle, "TERM")
    assert (await bench.in_time(heir.wait(spec.handle))).exit == Exit(7)


@pytest.mark.parametrize(
    ("volumes", "why"),
    [
        (["/"], "cannot use / as a volume"),
        (["/bin/sh"], "cannot mount a volume at /bin/sh: the path exists"),
        (["/bin/sh/data"], "exists and is not a directory"),
        (["/a\0b"], "NUL"),
        ([f"/{number}" for number in range(65)], "the maximum is 64"),
    ],
)
def test_invalid_volumes_are_rejected(
    busybox: Path, tmp_path: Path, volumes: list[str], why: str
) -> None:
    with pytest.raises(BackendError, match=why):
        attach(tmp_path, busybox, volumes)


async def test_host_directories_and_tmpfs_are_mounted(bench: Bench, tmp_path: Path) -> None:
    """Mounts can nest, survive a second `prepare`, and `destroy` does not delete their sources."""
    shared, fixed = tmp_path / "shared", tmp_path / "fixed"
    for source in (shared, fixed):
        source.mkdir()
        (source / "before").write_text("kept")
    options = ContainerOptions(
        read_only_root=True,
        mounts=[
            Mount("/data/scratch", size_mb=1, mode=0o700),
            Mount("/data", shared),
            Mount("/fixed", fixed, read_only=True),
        ],
    )
    script = (
        "cat /data/before; echo new >/data/new; >/fixed/new || echo fixed;"
        "stat -c %a /data/scratch;"
        "head -c 2000000 /dev/zero >/data/scratch/big || echo full"
    )
    spec = bench.spec("/bin/sh", "-c", f"exec 2>/dev/null; {script}", options=options)
    agent = await bench.agent()
    await agent.prepare(spec)
    heir = await bench.agent()
    assert (await bench.run(heir, spec)).exit == Exit(0)
    assert output(spec) == b"keptfixed\n700\nfull\n"
    assert await heir.read_file(spec.handle, "/data/new", 9) == b"new\n"
    await heir.destroy(spec.handle)
    assert {each.name for each in shared.iterdir()} == {"before", "new", "scratch"}
    assert [each.name for each in fixed.iterdir()] == ["before"]
    assert str(tmp_path) not in Path("/proc/self/mountinfo").read_text()


def test_tear_down_does_not_delete_host_files_still_mounted_below_the_rootfs(
    tmp_path: Path,
) -> None:
    """A cancelled `prepare` may still be running when its container is destroyed."""
    kept, place = tmp_path / "kept", tmp_path / "bundle/rootfs/data"
    kept.mkdir()
    place.mkdir(parents=True)
    (kept / "file").touch()
    syscalls.bind(kept, place)
    tear_down(tmp_path / "bundle")
    assert (kept / "file").exists()
    assert not (tmp_path / "bundle").exists()


async def test_disk_usage_counts_only_writes_outside_mounts(bench: Bench) -> None:
    agent = await bench.agent()
    script = "head -c 5000000 /dev/zero >/a; ln /a /b; head -c 9000000 /dev/zero >/m/c; sleep 100"
    spec = bench.spec("sh", "-c", script, options=ContainerOptions(mounts=[Mount("/m")]))
    await bench.start(agent, spec)
    async with asyncio.timeout(10):
        while not 5 <= await agent.written_mb(spec.handle) <= 6:  # type: ignore[attr-defined]
            await asyncio.sleep(0.05)
    assert await agent.written_mb("t-never-1") == 0  # type: ignore[attr-defined]
