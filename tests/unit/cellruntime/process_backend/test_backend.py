"""The exec backend beyond the conformance suite: root file systems, PATH, signals, names."""

import signal
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest
import pytest_asyncio

from diegod.cellruntime.builtin import diegod_backends
from diegod.cellruntime.process_backend.backend import CAPABILITIES, ExecBackend
from diegod.cellruntime.process_backend.rendezvous import make_private, socket_path
from diegod.contracts.backend import BackendError, ContainerSpec, Exit, Owner, RootfsNotFound
from diegod.testing.backend_bench import Bench, output

pytestmark = pytest.mark.integration


@pytest.fixture
def rootfs(tmp_path: Path) -> Path:
    """A root file system with an executable that the host does not have."""
    program = tmp_path / "root/usr/bin/applet-of-ours"
    program.parent.mkdir(parents=True)
    program.write_text("#!/bin/sh\necho from the rootfs\n")
    program.chmod(0o755)
    return tmp_path / "root"


@pytest_asyncio.fixture
async def bench(tmp_path: Path, rootfs: Path) -> AsyncIterator[Bench]:
    settings = {"preloaded": {"ours": str(rootfs), "host": "", "gone": "/no/such"}}
    bench = Bench(
        lambda owner: ExecBackend(owner, tmp_path / "state", settings),
        tmp_path / "containers",
        "preloaded:ours",
        patience_s=20,
    )
    try:
        yield bench
    finally:
        await bench.end()


async def test_rootfs_executables_come_after_host_executables_in_path(
    bench: Bench, rootfs: Path
) -> None:
    (rootfs / "usr/bin/true").write_text("#!/bin/sh\nexit 9\n")
    (rootfs / "usr/bin/true").chmod(0o755)
    backend = await bench.agent()
    spec = bench.spec("applet-of-ours")
    await bench.run(backend, spec)
    assert output(spec) == b"from the rootfs\n"
    assert (await bench.run(backend, bench.spec("true"))).exit == Exit(0)


async def test_path_from_the_spec_is_preserved(bench: Bench, rootfs: Path) -> None:
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", 'echo "$PATH"', env={"PATH": "/mine"})
    await bench.run(backend, spec)
    assert output(spec).decode() == f"/mine:{rootfs}/usr/bin\n"


async def test_environment_contains_only_spec_variables_and_path(bench: Bench) -> None:
    backend = await bench.agent()
    spec = bench.spec("env", env={"A": "1"}, rootfs="preloaded:host")
    await bench.run(backend, spec)
    names = {line.partition(b"=")[0] for line in output(spec).splitlines()}
    assert names == {b"A", b"PATH"}


async def test_exited_container_keeps_its_address(bench: Bench) -> None:
    """An agent that first inspects a container after it has exited still reports its address."""
    backend = await bench.agent()
    spec = bench.spec("sleep", "60")
    started = await bench.start(backend, spec)
    await backend.signal(spec.handle, "KILL")
    ended = await backend.wait(spec.handle)
    assert started.address == ended.address == "127.0.0.1"


async def test_directory_can_be_used_as_rootfs(bench: Bench, rootfs: Path) -> None:
    backend = await bench.agent()
    spec = bench.spec("applet-of-ours", rootfs=f"dir:{rootfs}")
    await bench.run(backend, spec)
    assert output(spec) == b"from the rootfs\n"


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        (
            "preloaded:unknown",
            "this cell provides only preloaded:gone, preloaded:host, preloaded:ours",
        ),
        ("preloaded:gone", "directory /no/such does not exist"),
        ("dir:/no/such", "directory /no/such does not exist"),
        ("dir:relative", "dir:/PATH"),
        ("docker:busybox", "this cell provides only"),
        ("", "this cell provides only"),
    ],
)
async def test_missing_rootfs_is_rejected(bench: Bench, name: str, reason: str) -> None:
    backend = await bench.agent()
    with pytest.raises(RootfsNotFound, match=reason):
        await backend.prepare(bench.spec("true", rootfs=name))
    assert list(await backend.handles()) == []


async def test_default_settings_offer_busybox_and_dir_providers(tmp_path: Path) -> None:
    backend = ExecBackend(Owner("c", "cell"), tmp_path, {})
    assert list(await backend.rootfs_providers()) == ["preloaded:busybox", "dir"]


def test_preloaded_setting_must_be_a_mapping(tmp_path: Path) -> None:
    with pytest.raises(BackendError, match="preloaded"):
        ExecBackend(Owner("c", "cell"), tmp_path, {"preloaded": ["busybox"]})


async def test_default_working_directory_is_removed_with_the_container(bench: Bench) -> None:
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "pwd; echo data >file")
    await bench.run(backend, spec)
    assert output(spec).decode().strip() == str(spec.directory / "work")
    assert (spec.directory / "work/file").read_text() == "data\n"
    await backend.destroy(spec.handle)
    assert [entry.name for entry in spec.directory.iterdir()] == ["container.log"]


async def test_sigterm_reaches_the_children_of_a_shell(bench: Bench) -> None:
    """A shell does not forward signals to the command it waits for, so the group is signalled."""
    backend = await bench.agent()
    spec = bench.spec("/bin/sh", "-c", "echo up; sleep 60; echo never")
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"up")
    await backend.signal(spec.handle, "TERM")
    ended = await bench.in_time(backend.wait(spec.handle))
    assert ended.exit == Exit(128 + signal.SIGTERM)


@pytest.mark.parametrize("name", ["USR1", "SIGUSR1", "usr1"])
async def test_signal_names_accept_any_case_and_an_optional_sig_prefix(
    bench: Bench, name: str
) -> None:
    backend = await bench.agent()
    script = "trap 'exit 5' USR1; echo up; while :; do sleep 0.05; done"
    spec = bench.spec("/bin/sh", "-c", script)
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"up")
    await backend.signal(spec.handle, name)
    # The loop's `sleep` dies of the signal, too; the shell then runs its trap.
    assert (await bench.in_time(backend.wait(spec.handle))).exit == Exit(5)


async def test_unknown_signal_is_rejected(bench: Bench) -> None:
    with pytest.raises(BackendError, match="FOO is not a valid signal"):
        await (await bench.agent()).signal("t-1", "FOO")


CALLS: list[Callable[[ExecBackend, str], object]] = [
    lambda backend, handle: backend.start(handle),
    lambda backend, handle: backend.destroy(handle),
    lambda backend, handle: backend.exec(handle, ["true"], {}, 1),
    lambda backend, handle: backend.signal(handle, "TERM"),
]


@pytest.mark.parametrize("handle", ["", ".", "..", "../other", "a/b", "a" * 129])
async def test_invalid_handle_is_rejected(tmp_path: Path, handle: str) -> None:
    backend = ExecBackend(Owner("c", "cell"), tmp_path, {})
    for call in CALLS:
        with pytest.raises(BackendError, match="is not a valid handle"):
            await call(backend, handle)  # type: ignore[misc]
    assert await backend.inspect(handle) is None


async def test_create_fails_without_prepare(bench: Bench) -> None:
    backend = await bench.agent()
    spec: ContainerSpec = bench.spec("true")
    with pytest.raises(BackendError, match="prepare it first"):
        await backend.create(spec)


async def test_long_state_path_uses_a_short_socket_path(tmp_path: Path) -> None:
    """A Unix socket path is limited to about 100 bytes."""
    state = tmp_path / ("long" * 30)
    bench = Bench(
        lambda owner: ExecBackend(owner, state, {}), tmp_path / "c", "preloaded:busybox", 20
    )
    try:
        backend = await bench.agent()
        assert (await bench.run(backend, bench.spec("true"))).exit == Exit(0)
        socket_file = socket_path(next(state.iterdir()))
        assert len(str(socket_file)) < 100
        assert socket_file.parent.stat().st_mode & 0o777 == 0o700
    finally:
        await bench.end()
    assert not socket_file.parent.exists()


def test_make_private_rejects_an_open_directory_or_a_symlink(tmp_path: Path) -> None:
    (tmp_path / "open").mkdir(mode=0o755)
    (tmp_path / "link").symlink_to(tmp_path / "open")
    for name in ("open", "link"):
        with pytest.raises(BackendError, match="with mode 0700"):
            make_private(tmp_path / name)


def test_plugin_record_has_the_backend_capabilities() -> None:
    (record,) = diegod_backends()
    assert record.capabilities == CAPABILITIES
