"""Recovery from killed processes and lost state, and cleanup by a sweep."""

import gc
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError, ContainerSpec, ContainerState, Exit
from diegod.oci import procfs
from diegod.oci.names import Names
from diegod.oci.record import bundle_of
from diegod.oci.runtime import last_error
from diegod.testing.backend_bench import OWNER, WITNESS, Bench, killer

pytestmark = pytest.mark.root


def conmon_of(directory: Path) -> procfs.Process:
    process = procfs.find(int((bundle_of(directory) / "conmon.pid").read_text()))
    assert process is not None
    return process


def simulate_reboot(directory: Path) -> None:
    file = bundle_of(directory) / "container.json"
    file.write_text(json.dumps({**json.loads(file.read_text()), "boot_id": "an earlier one"}))


def cgroups() -> list[str]:
    """List the cgroups, without the plain directories that crun creates under `host_for_crun`."""
    markers = {"cgroup.controllers", "notify_on_release"}  # every v2 cgroup, every v1 cgroup
    return [path for path, _, files in os.walk("/sys/fs/cgroup") if markers.intersection(files)]


def traces(names: Names, tmp_path: Path) -> dict[str, list[str]]:
    """Return the host resources that belong to this test's backend, by kind."""
    tables = subprocess.run(["nft", "list", "tables"], capture_output=True, check=True, text=True)
    mounts = (line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines())
    ours = (str(tmp_path), str(names.run_dir))
    marks = Path("/run/diegod").glob(f"ip_forward*/owner-{names.short}")
    return {
        "links": [name for name in os.listdir("/sys/class/net") if names.short in name],
        "tables": [line for line in tables.stdout.splitlines() if names.short in line],
        "cgroups": [path for path in cgroups() if names.short in path],
        "mounts": [mount for mount in mounts if mount.startswith(ours)],
        "forwarding": [mark.name for mark in marks],
    }


def descriptors() -> int:
    gc.collect()  # close the sockets of earlier tests
    return len(os.listdir("/proc/self/fd"))


async def test_sweep_removes_all_containers_and_their_host_resources(
    bench: Bench, run_dir: Path, tmp_path: Path
) -> None:
    names = Names.of(OWNER, run_dir)
    before, open_before = traces(names, tmp_path), descriptors()
    agent = await bench.agent()
    specs = [bench.spec(*WITNESS) for _ in range(3)]
    conmons = []
    for spec in specs[:2]:
        await bench.start(agent, spec)
        conmons.append(conmon_of(spec.directory))
    await agent.prepare(specs[2])
    during = traces(names, tmp_path)
    assert not any(before.values())
    assert all(during.values())
    await agent.sweep()
    await agent.close()
    assert traces(names, tmp_path) == before
    assert descriptors() <= open_before
    assert not any(conmon.alive() for conmon in conmons)
    for spec in specs:
        assert procfs.using_directory(bundle_of(spec.directory)) == []
        assert {path.name for path in spec.directory.iterdir()} <= {"container.log"}
    assert list(run_dir.iterdir()) == []


async def test_container_is_lost_if_its_process_and_conmon_are_killed(bench: Bench) -> None:
    agent, spec = await bench.agent(), bench.spec(*WITNESS)
    pid = (await bench.start(agent, spec)).pid
    os.kill(pid, signal.SIGSTOP)  # without conmon, its next output would kill it with SIGPIPE
    conmon_of(spec.directory).signal(signal.SIGKILL)
    os.kill(pid, signal.SIGKILL)
    assert (await bench.in_time(agent.wait(spec.handle))).state is ContainerState.LOST


async def test_start_fails_if_the_created_process_has_exited(bench: Bench) -> None:
    backend, spec = await bench.agent(), bench.spec("true")
    await backend.prepare(spec)
    await backend.create(spec)
    record = json.loads((bundle_of(spec.directory) / "container.json").read_text())
    os.kill(record["pid"], signal.SIGKILL)
    with pytest.raises(BackendError, match="exited before its command started"):
        await bench.in_time(backend.start(spec.handle))
    assert (await bench.in_time(backend.wait(spec.handle))).state is not ContainerState.RUNNING


async def interrupted_create(bench: Bench, spec: ContainerSpec) -> Path:
    """Crash the agent in `create`, and wait until runc has finished. Return the bundle."""
    agent, bundle = await bench.agent(), bundle_of(spec.directory)
    await agent.prepare(spec)
    with killer() as hand:
        assert not await hand.survived(agent.create(spec), 0)
        await bench.until((bundle / "pid").exists, "runc writes the pid file")
    return bundle


async def test_create_works_after_runc_was_killed_while_it_wrote_the_pid_file(bench: Bench) -> None:
    spec = bench.spec("/bin/sh", "-c", "exit 6")
    bundle = await interrupted_create(bench, spec)
    (bundle / "pid").rename(bundle / ".pid")  # undo the last step of runc
    heir = await bench.agent()
    await heir.create(spec)
    await heir.start(spec.handle)
    assert (await bench.in_time(heir.wait(spec.handle))).exit == Exit(6)


async def test_create_does_not_keep_the_errors_of_an_interrupted_attempt(bench: Bench) -> None:
    """A failure reports the last error in runc's log, which must be from the same attempt."""
    spec = bench.spec("true")
    log = await interrupted_create(bench, spec) / "runc.log"
    log.write_text('{"level": "error", "msg": "from the first attempt"}\n')
    await (await bench.agent()).create(spec)
    assert last_error(log) == ""


async def test_container_keeps_running_after_conmon_is_killed(bench: Bench) -> None:
    """The container writes nothing, because its output has no reader without conmon."""
    agent, spec = await bench.agent(), bench.spec("sleep", "1000")
    started = await bench.start(agent, spec)
    conmon_of(spec.directory).signal(signal.SIGKILL)
    assert await agent.inspect(spec.handle) == started
    await bench.in_time(agent.destroy(spec.handle))
    assert procfs.find(started.pid) is None


async def test_pid_from_an_earlier_boot_is_ignored(bench: Bench) -> None:
    agent, spec = await bench.agent(), bench.spec(*WITNESS)
    await bench.start(agent, spec)
    simulate_reboot(spec.directory)
    status = await agent.inspect(spec.handle)
    assert status is not None
    assert (status.state, status.pid) == (ContainerState.LOST, 0)


async def test_exit_status_survives_a_reboot(bench: Bench) -> None:
    agent, spec = await bench.agent(), bench.spec("/bin/sh", "-c", "exit 5")
    await bench.run(agent, spec)
    simulate_reboot(spec.directory)
    status = await agent.inspect(spec.handle)
    assert status is not None
    assert status.exit == Exit(5)


async def test_container_prepared_before_a_reboot_runs_after_the_reboot(bench: Bench) -> None:
    agent, spec = await bench.agent(), bench.spec("/bin/sh", "-c", "exit 6")
    await agent.prepare(spec)
    simulate_reboot(spec.directory)
    subprocess.run(["umount", bundle_of(spec.directory) / "rootfs"], check=True)
    assert (await bench.run(await bench.agent(), spec)).exit == Exit(6)


async def test_container_whose_record_was_lost_is_found_and_destroyed(
    bench: Bench, tmp_path: Path
) -> None:
    spec = bench.spec(*WITNESS)
    started = await bench.start(await bench.agent(), spec)
    shutil.rmtree(tmp_path / "state" / OWNER.cell_id)
    heir = await bench.agent()
    assert list(await heir.handles()) == [spec.handle]
    await bench.in_time(heir.destroy(spec.handle))
    assert procfs.find(started.pid) is None
    assert list(await heir.handles()) == []
    assert str(spec.directory) not in Path("/proc/self/mountinfo").read_text()


async def test_conmon_runs_outside_the_agents_cgroup(bench: Bench, run_dir: Path) -> None:
    """By default, systemd kills a unit's whole cgroup when it stops the unit."""
    agent = await bench.agent()
    spec = bench.spec("sleep", "1000")
    await bench.start(agent, spec)
    pid = conmon_of(spec.directory).pid
    groups = Path(f"/proc/{pid}/cgroup").read_text()
    assert Names.of(OWNER, run_dir).conmon_cgroup in groups
