"""The isolation of real containers from the host."""

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from diegod.contracts.backend import DEFAULT_CAPABILITIES, BackendError, Limits
from diegod.oci.bundle import MASKED_PATHS
from diegod.oci.capabilities import CAPABILITIES
from diegod.oci.cgroups import Cgroups
from diegod.oci.host import find
from diegod.oci.names import Names
from diegod.testing.backend_bench import WITNESS, Bench, output

pytestmark = pytest.mark.root

PERL = "/usr/bin/perl"  # installed on every Debian system


async def run_script(bench: Bench, script: str, **changes: Any) -> str:
    """Run a shell script in a container, and return its stdout and stderr."""
    spec = bench.spec("/bin/sh", "-c", f"exec 2>&1; {script}", **changes)
    await bench.run(await bench.agent(), spec)
    return output(spec).decode()


def parse_status(text: str) -> Mapping[str, str]:
    """Parse the content of /proc/PID/status."""
    pairs = (line.split(":", 1) for line in text.splitlines() if ":" in line)
    return {key: value.strip() for key, value in pairs}


async def test_container_has_only_the_default_capabilities(bench: Bench) -> None:
    allowed = sum(1 << CAPABILITIES.index(name) for name in DEFAULT_CAPABILITIES)
    status = parse_status(await run_script(bench, "cat /proc/self/status"))
    masks = {key: int(status[key], 16) for key in ("CapPrm", "CapEff", "CapBnd")}
    assert masks == {"CapPrm": allowed, "CapEff": allowed, "CapBnd": allowed}
    assert (int(status["CapInh"], 16), int(status["CapAmb"], 16)) == (0, 0)
    assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2")


async def test_non_root_user_has_no_capabilities(bench: Bench) -> None:
    status = parse_status(await run_script(bench, "cat /proc/self/status", user="nobody"))
    assert int(status["CapEff"], 16) == 0
    assert status["Uid"].split() == ["65534"] * 4


async def test_container_inherits_no_host_descriptors(bench: Bench) -> None:
    """The agent, conmon and runc leak no descriptors. 3 is the directory that `ls` reads."""
    held = os.open("/etc/passwd", os.O_RDONLY)
    os.set_inheritable(held, True)
    try:
        assert (await run_script(bench, "ls /proc/self/fd")).split() == ["0", "1", "2", "3"]
    finally:
        os.close(held)


async def test_container_has_its_own_namespaces(bench: Bench) -> None:
    spec = bench.spec(*WITNESS)
    pid = (await bench.start(await bench.agent(), spec)).pid
    for kind in ("pid", "mnt", "ipc", "uts", "net", "cgroup"):
        assert os.readlink(f"/proc/{pid}/ns/{kind}") != os.readlink(f"/proc/self/ns/{kind}"), kind


async def test_container_sees_only_its_own_processes(bench: Bench) -> None:
    """These are its init, its shell and the shell's child."""
    own, *processes = (await run_script(bench, "echo /proc/$$; ls -d /proc/[0-9]*")).split()
    assert {"/proc/1", own} <= {*processes}
    assert len(processes) <= 3


@pytest.mark.parametrize(
    ("script", "refusal"),
    [
        ("echo 1 > /proc/sys/kernel/panic", "Read-only"),
        ("echo x > /sys/kernel/profiling", "Read-only"),
        ("echo b > /proc/sysrq-trigger", "Read-only|nonexistent"),
        ("echo '|/x' > /proc/sys/kernel/core_pattern", "Read-only"),
        ("unshare -U true", "permitted"),
        ("hostname other", "permitted"),
        ("mount -o remount,rw /sys", "denied|permitted"),
        ("mount -t tmpfs none /tmp", "denied|permitted"),
        ("mknod /tmp/mem c 1 1", "permitted"),
        ("unshare -m true", "permitted"),
        ("cat /dev/mem", "No such file"),
        ("ip link set eth0 down", "permitted"),
        ("chroot /proc/1/root sh -c 'ls /work'; kill -9 1; ls /host", "No such file"),
    ],
)
async def test_escape_attempt_is_denied(bench: Bench, script: str, refusal: str) -> None:
    assert re.search(refusal, await run_script(bench, script))


#: System calls that only host programs need, with their numbers on x86_64 and aarch64.
SYSCALLS = {
    "keyctl": (250, 219),
    "add_key": (248, 217),
    "bpf": (321, 280),
    "perf_event_open": (298, 241),
    "kexec_load": (246, 104),
    "init_module": (175, 105),
    "open_by_handle_at": (304, 265),
    "userfaultfd": (323, 282),
}


def with_program(program: str, busybox: Path, directory: Path) -> str:
    """Create a root file system with busybox, a host program and its libraries."""
    shutil.copytree(busybox, directory, symlinks=True)
    needed = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
    for file in (program, *re.findall(r"(/\S+) (?:=> \S+ )?\(0x", needed)):
        (directory / file[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, directory / file[1:])
    return f"dir:{directory}"


async def test_seccomp_denies_dangerous_system_calls(
    bench: Bench, busybox: Path, tmp_path: Path
) -> None:
    """The filter denies them for any arguments. With these arguments, they would have no effect."""
    number = 1 if os.uname().machine == "aarch64" else 0
    calls = {name: numbers[number] for name, numbers in SYSCALLS.items()}
    script = "; ".join(
        f"{PERL} -e 'syscall({call}, 0, 0, 0, 0, 0); print \"{name} $!\\n\"'"
        for name, call in calls.items()
    )
    rootfs = with_program(PERL, busybox, tmp_path / "perl")
    lines = (await run_script(bench, script, rootfs=rootfs)).splitlines()
    assert lines == [f"{name} Operation not permitted" for name in SYSCALLS]


#: Waits for runc to run in the container, opens its binary, kills it, and writes to the binary.
REPLACE = r"""
exec 2>&1
mkfifo /held; echo ready
until grep -l "^/proc/self/exe.--log" /proc/[0-9]*/cmdline >/found 2>/dev/null; do sleep 0.05; done
read found </found; process=${found%/cmdline}
exec 3<$process/exe; kill -9 ${process#/proc/}
sleep 0.5
echo other >>/proc/self/fd/3
"""


async def test_container_cannot_overwrite_the_runc_binary(
    bench: Bench, busybox: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An exec of /proc/self/exe runs runc itself in the container (CVE-2019-5736).

    The test uses a copy of the host's runc, and blocks it on a log FIFO that has no reader.
    """
    runc = tmp_path / "bin" / "runc"
    runc.parent.mkdir()
    shutil.copy(str(find("runc")), runc)
    before = runc.read_bytes()
    monkeypatch.setenv("PATH", f"{runc.parent}:{os.environ['PATH']}")
    agent = await bench.agent()
    rootfs = with_program(str(runc), busybox, tmp_path / "with-runc")
    spec = bench.spec("/bin/sh", "-c", REPLACE, rootfs=rootfs)
    await bench.start(agent, spec)
    await bench.wait_for_output(spec, b"ready")
    itself = ("/proc/self/exe", "--log", "/held", "list")
    assert (await agent.exec(spec.handle, itself, {}, 10)).status == 128 + signal.SIGKILL
    await bench.in_time(agent.wait(spec.handle))
    assert re.search("Read-only file system|not permitted", output(spec).decode())
    assert runc.read_bytes() == before


async def test_container_cannot_overwrite_the_init_binary(bench: Bench) -> None:
    """The init is a host binary that all containers share."""
    assert "Read-only" in await run_script(bench, "touch /proc/1/exe")


@pytest.mark.parametrize("descriptor", range(3, 13))
async def test_host_descriptor_cannot_be_the_working_directory(
    bench: Bench, descriptor: int
) -> None:
    """Some descriptors are open while the container is created, and could allow an escape."""
    with pytest.raises(BackendError, match=f"/proc/self/fd/{descriptor}: n"):
        await run_script(bench, "ls ..", working_dir=f"/proc/self/fd/{descriptor}")


async def test_masked_paths_are_empty(bench: Bench) -> None:
    script = "".join(f"[ -d {path} ] && ls -A {path} || cat {path};" for path in MASKED_PATHS)
    lines = (await run_script(bench, script)).splitlines()
    assert [line for line in lines if not line.endswith("No such file or directory")] == []
    assert len(lines) < len(MASKED_PATHS)  # this kernel has some of them


async def test_limits_are_in_the_cgroup(bench: Bench, run_dir: Path) -> None:
    limits = Limits(memory_mb=48, cpu_weight=50, max_pids=17, disk_mb=64)
    spec = bench.spec(*WITNESS, limits=limits)
    await bench.start(await bench.agent(), spec)
    path = Names.of(spec.owner, run_dir).container_cgroup(spec.handle).lstrip("/")
    cgroups = Cgroups.detect()
    memory = str(48 * 1024 * 1024)
    if cgroups.version == 2:
        wanted = {
            "memory.max": memory,
            "memory.swap.max": "0",
            "pids.max": "18",
            "cpu.weight": "50",
        }
        files = {name: cgroups.roots[0] / path / name for name in wanted}
    else:
        wanted = {"memory.limit_in_bytes": memory, "cpu.shares": "512", "pids.max": "18"}
        if cgroups.swap_limit:
            wanted["memory.memsw.limit_in_bytes"] = memory
        root = Path("/sys/fs/cgroup")
        files = {name: root / name.partition(".")[0] / path / name for name in wanted}
    assert {name: file.read_text().strip() for name, file in files.items()} == wanted


async def test_open_files_are_limited(bench: Bench) -> None:
    assert int(await run_script(bench, "ulimit -n")) <= 16384


async def test_container_writes_do_not_change_the_lower_layer(bench: Bench, busybox: Path) -> None:
    assert (
        await run_script(bench, "echo mine > /etc/passwd; rm -r /www; cat /etc/passwd") == "mine\n"
    )
    assert (busybox / "etc/passwd").read_text().startswith("root:")
    assert (busybox / "www").is_dir()


async def test_etc_hostname_and_hosts_contain_the_hostname(bench: Bench) -> None:
    lines = (
        await run_script(bench, "cat /etc/hostname; cat /etc/hosts", hostname="web-7")
    ).splitlines()
    assert lines[0] == "web-7"
    assert lines[-1].split()[1] == "web-7"


def evil_rootfs(busybox: Path, directory: Path) -> str:
    """Create an image with links to a host file at the paths that the backend reads and writes."""
    (directory / "etc").mkdir(parents=True)
    (directory / "bin").symlink_to(busybox / "bin")
    (directory / "victim").write_text("untouched")
    for name in ("passwd", "hosts", "hostname", "resolv.conf"):
        (directory / "etc" / name).symlink_to(directory / "victim")
    return f"dir:{directory}"


async def test_symlinks_in_an_image_cannot_reach_host_files(
    bench: Bench, busybox: Path, tmp_path: Path
) -> None:
    rootfs = evil_rootfs(busybox, tmp_path / "evil")
    backend = await bench.agent()
    await backend.prepare(bench.spec("/bin/sh", rootfs=rootfs))
    assert (tmp_path / "evil/victim").read_text() == "untouched"
    (tmp_path / "evil/victim").write_text("intruder:x:0:0::/:\n")
    with pytest.raises(BackendError, match="user 'intruder' not found"):
        await backend.prepare(bench.spec("/bin/sh", rootfs=rootfs, user="intruder"))
