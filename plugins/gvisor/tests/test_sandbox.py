"""What the conformance suite does not cover: gVisor's own kernel, and hostile images."""

import asyncio
import os
import subprocess

import pytest
from diegod.contracts.backend import BackendError, ContainerOptions, Limits, Mount
from diegod.contracts.exec import StandardStreams
from diegod.rootfs.busybox import build_busybox
from diegod.testing.backend_bench import output

pytestmark = [pytest.mark.root, pytest.mark.gvisor]

NO_STREAMS = StandardStreams(*[subprocess.DEVNULL] * 3)


async def test_the_hosts_kernel_has_no_socket_or_address_of_the_container(bench):
    backend, spec = await bench.agent(), bench.spec("sh", "-c", "httpd -p 80; echo up; sleep 600")
    started = await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"up")
    assert [port for _, port in await backend.listeners(spec.handle)] == [80]
    tables = "cat /proc/net/tcp /proc/net/tcp6 /proc/net/fib_trie"
    inside = ["nsenter", "-t", str(started.pid), "-n", "sh", "-c", tables]
    on_host = subprocess.check_output(inside, text=True)
    assert ":0050 " not in on_host
    assert f"-- {started.address}\n" not in on_host


async def test_a_command_over_the_memory_limit_stops_the_container_and_reports_it(bench):
    backend, spec = await bench.agent(), bench.spec("sleep", "600")
    await bench.start(backend, spec)
    command = await backend.start_exec(spec.handle, ("tail", "/dev/zero"), {}, NO_STREAMS)
    assert (await bench.in_time(command.wait()), command.oom_killed) == (137, True)
    assert (await backend.wait(spec.handle)).exit.oom_killed


async def test_a_command_is_killed_with_its_container(bench):
    backend, spec = await bench.agent(), bench.spec("sleep", "600")
    await bench.start(backend, spec)
    command = await backend.start_exec(spec.handle, ("sleep", "600"), {}, NO_STREAMS)
    await backend.destroy(spec.handle)
    assert await bench.in_time(command.wait()) == 137


async def test_a_command_that_has_reached_the_process_limit_can_be_killed(bench):
    limits = Limits(memory_mb=256, cpu_weight=50, max_pids=20, disk_mb=64)
    backend, spec = await bench.agent(), bench.spec("sleep", "600", limits=limits)
    await bench.start(backend, spec)
    script = "(while :; do setsid sleep 600 & done); exec sleep 600"
    with pytest.raises(TimeoutError):
        await backend.exec(spec.handle, ("sh", "-c", script), {}, 5)
    assert (await backend.exec(spec.handle, ("ps", "-o", "comm"), {}, 20)).output.count(
        b"sleep"
    ) == 1


async def test_a_terminal_delivers_ctrl_c_and_its_size(bench):
    backend, spec = await bench.agent(), bench.spec("sleep", "600")
    await bench.start(backend, spec)
    ours, theirs = os.openpty()
    try:
        subprocess.run(["stty", "rows", "11", "cols", "77"], stdin=theirs, check=True)
        script = "trap 'exit 7' INT; stty size; while :; do sleep 0.1; done"
        streams = StandardStreams(theirs, theirs, theirs, is_terminal=True)
        command = await backend.start_exec(spec.handle, ("sh", "-c", script), {}, streams)
        assert os.read(ours, 100).split() == [b"11", b"77"]
        os.write(ours, b"\x03")
        assert await bench.in_time(command.wait()) == 7
    finally:
        os.close(ours)
        os.close(theirs)


@pytest.mark.parametrize("name", ["tmp", "dev"])
async def test_an_image_cannot_make_runsc_mount_a_directory_of_the_host(bench, tmp_path, name):
    image = tmp_path / "image"
    build_busybox(image)
    (image / name).rmdir()
    (image / name).symlink_to("/etc")
    with pytest.raises(BackendError, match=f"/{name} is a link"):
        await (await bench.agent()).prepare(bench.spec("true", rootfs=f"dir:{image}"))


@pytest.mark.parametrize("path", ["/dev", "//dev/shm/x", "/tmp/../proc"])
async def test_a_mount_in_a_directory_of_the_kernel_is_rejected(bench, path):
    spec = bench.spec("true", options=ContainerOptions(mounts=[Mount(path)]))
    with pytest.raises(BackendError, match="its kernel provides"):
        await (await bench.agent()).prepare(spec)


async def test_a_slow_reader_of_a_forwarded_port_gets_every_byte(bench):
    script = "head -c 3000000 /dev/zero >/big; httpd -p 127.0.0.1:80 -h /; echo up; sleep 600"
    backend, spec = await bench.agent(), bench.spec("sh", "-c", script)
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"up")
    reader, writer = await asyncio.open_connection(sock=await backend.connect(spec.handle, 80))
    writer.write(b"GET /big HTTP/1.0\r\n\r\n")
    writer.write_eof()
    await asyncio.sleep(2)
    assert (await bench.in_time(reader.read())).partition(b"\r\n\r\n")[2] == bytes(3_000_000)
    writer.close()


async def test_the_relay_of_a_port_exits_when_its_client_has_left(bench):
    script = "nc -ll -p 80 -e cat /dev/zero & sleep 1; echo up; sleep 600"
    backend, spec = await bench.agent(), bench.spec("sh", "-c", f"busybox {script}")
    await bench.start(backend, spec)
    await bench.wait_for_output(spec, b"up")
    reader, writer = await asyncio.open_connection(sock=await backend.connect(spec.handle, 80))
    await bench.in_time(reader.readexactly(1_000_000))
    writer.close()
    script = "while ps -o args | grep -q '^/dev/.diegod/busybox nc'; do sleep 0.1; done"
    assert (await backend.exec(spec.handle, ("sh", "-c", script), {}, 20)).status == 0


async def test_runsc_stores_secret_variables_only_in_memory(bench):
    backend, secret = await bench.agent(), {"env": {"KEY": "hush"}, "secret_variables": {"KEY"}}
    await bench.start(backend, bench.spec("sleep", "600", **secret))
    copies = subprocess.check_output(["grep", "-rl", "KEY=hush", backend._runsc.root], text=True)
    kinds = subprocess.check_output(["stat", "-fc", "%T", *copies.split()], text=True)
    assert ({*kinds.split()}, backend._runsc.root.is_mount()) == ({"tmpfs"}, True)


async def test_a_program_with_glibc_can_create_threads(bench):
    script = "import threading; threading.Thread(target=print, args=['ran']).start()"
    spec = bench.spec("/usr/bin/python3", "-c", script, rootfs="dir:/")
    await bench.run(await bench.agent(), spec)
    assert output(spec) == b"ran\n"
