"""Finds the host resources of one dev cluster's cells, by their names and processes.

Other clusters on the machine are ignored, so that tests can run concurrently with them.
"""

import json
import os
import subprocess
from pathlib import Path

from diegod.contracts.backend import Owner
from tests.cluster.dev import Dev
from tests.cluster.waiting import is_alive


def traces(dev: Dev) -> list[str]:
    """List the cluster's processes and, with runc, its links, tables, cgroups and mounts."""
    directory = dev.directory
    found = [*_processes(directory), *_mounts(directory)]
    if dev.backend == "runc":
        for name in _runc_names(dev):
            found += _kernel_things(name)
    return found


def _processes(directory: Path) -> list[str]:
    """Return the processes whose command line or working directory has this directory."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            command = (
                (process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
            )
            folder = str((process / "cwd").readlink())
        except OSError:
            continue  # the process has exited, or belongs to another user
        ours = f"{directory}/"
        if (ours in command or folder.startswith(ours)) and is_alive(int(process.name)):
            found.append(f"process {process.name}: {command}")
    return found


def roles(dev: Dev) -> list[str]:
    """Return the cluster's running members, brains and agents."""
    return [line for line in _processes(dev.directory) if "--role=" in line]


def _mounts(directory: Path) -> list[str]:
    lines = Path("/proc/self/mountinfo").read_text().splitlines()
    return [line for line in lines if line.split(" ")[4].startswith(f"{directory}/")]


def _runc_names(dev: Dev) -> list[str]:
    """Return the short ids in the cells' resource names. A cell that never ran has none."""
    from diegod.oci.names import Names  # type: ignore[import-untyped,unused-ignore]

    names = []
    for cell in sorted((dev.directory / "parts").glob("cell-*")):
        owner = cell / "data" / "owner-id"
        if owner.exists():
            whose = Owner(owner.read_text().strip(), cell.name)
            names.append(Names.of(whose, dev.directory / "run").short)
    return names


def _kernel_things(short: str) -> list[str]:
    links = [link.name for link in Path("/sys/class/net").iterdir() if short in link.name]
    # Unlike `glob`, this skips a directory that another test removes in the meantime.
    cgroups = [f"{path}/{short}" for path, names, _ in os.walk("/sys/fs/cgroup") if short in names]
    listed = subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, check=True)
    tables = [line for line in listed.stdout.splitlines() if short in line]
    return [*links, *cgroups, *tables]


def container_pids(dev: Dev) -> dict[str, int]:
    """Return the host pid of each running container, by handle."""
    return _runc_pids(dev) if dev.backend == "runc" else _exec_pids(dev)


def _runc_pids(dev: Dev) -> dict[str, int]:
    found = {}
    for root in (dev.directory / "run").glob("*/runc"):
        command = ["runc", "--root", str(root), "list", "--format", "json"]
        listed = subprocess.run(command, capture_output=True, check=True)
        for container in json.loads(listed.stdout) or []:
            if container["status"] == "running":
                found[container["id"]] = container["pid"]
    return dict(sorted(found.items()))


def _exec_pids(dev: Dev) -> dict[str, int]:
    from diegod.cellruntime.process_backend.records import container_files, handles

    found = {}
    for cell in dev.directory.glob("parts/cell-*/data/exec/exec-*"):
        for handle in handles(cell):
            process = container_files(cell, handle).process
            if process is not None and process.runs():
                found[handle] = process.pid
    return dict(sorted(found.items()))
