"""Checks of a container's limits. `run` runs a diegod command on the cluster under test."""

import json


def check_memory_limit(run):
    greedy = "head -c 64m /dev/zero | tail"  # tail buffers all of an unterminated line
    done = run("task", "run", "-m", "16", "--", "sh", "-c", greedy)
    assert done.status != 0
    assert "out of memory" in done.err, done.shown


def check_process_limit(run, name):
    many = "for i in 1 2 3 4 5 6 7 8; do sleep 60 & done; echo all"
    task = {
        "kind": "task",
        "task_guid": name,
        "rootfs": "preloaded:busybox",
        "action": {"run": {"path": "sh", "args": ["-c", many]}},
        "max_pids": 4,
    }
    run("apply", "-", given=json.dumps(task).encode()).succeeded()
    assert run("task", "wait", name).status == 1
    assert "can't fork" in run("logs", name).err


def check_cell_limit(run, cell_mb):
    """Check that the memory of the cell limits a container that has no limit of its own."""

    def allocate(megabytes):
        program = ("dd", "if=/dev/zero", "of=/dev/null", f"bs={megabytes}M", "count=1")
        return run("task", "run", "-m", "16", "--memory-limit", "0", "--", *program)

    allocate(cell_mb // 2).succeeded()
    killed = allocate(cell_mb * 2)
    assert killed.status != 0
    assert "out of memory" in killed.err, killed.shown


def check_device_permissions(run, cell):
    """On cgroup v2, a BPF program enforces the device permissions."""
    grants = ("--domain", "devices", "--cell", cell, "device=/dev/kmsg", "privileged")
    run("config", "set", "grants", *grants).succeeded()

    def opens(*flags):
        script = "true </dev/kmsg && echo read; true >/dev/kmsg && echo write; true"
        done = run("task", "run", "-d", "devices", *flags, "--", "sh", "-c", script)
        return done.succeeded().out.split()

    reader = ("--cap-add", "SYSLOG")  # the kernel requires it to read this device
    assert opens(*reader, "--device", "/dev/kmsg:/dev/kmsg:r") == ["read"]
    assert opens(*reader, "--device", "/dev/kmsg:/dev/kmsg:w") == ["write"]
    assert opens("--privileged") == ["read", "write"]
