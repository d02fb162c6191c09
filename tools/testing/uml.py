"""Runs a command under User-mode Linux, which is a kernel with only cgroup v2 in a process."""

import os
import shlex
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from tools.guard import Guard

ROOT = Path(__file__).resolve().parents[2]
_DISK_BYTES = 30 << 30  # the file is sparse
_OPTIONS = (
    *("mem=6G", "seccomp=on", "loglevel=3"),
    *("root=/dev/root", "rootfstype=hostfs", "ro", "con=null", "con0=null,fd:1"),
)
#: The kernel would put a terminal into raw mode, and can hang after SIGINT. Without TMPDIR, its
#: memory is in /dev/shm.
_BOOT = 'unset TMPDIR; trap "kill -KILL 0" INT; "$@" </dev/null 2>&1 | cat & wait'


def has_only_cgroup_v2() -> bool:
    return Path("/sys/fs/cgroup/cgroup.controllers").exists()


def run_in_guest(guard: Guard, command: Sequence[str]) -> int:
    """Return the command's exit status. The first call builds the kernel."""
    scratch, cache = guard.directory / "uml", (ROOT / ".cache").resolve()
    image, status, clock = scratch / "disk.img", scratch / "status", scratch / "clock.so"
    kernel = ["env", f"LD_PRELOAD={clock}", str(cache / "uml/linux")]
    (scratch / "disk").mkdir(parents=True)
    (scratch / "cache").write_text(str(cache))
    variables = {**os.environ, "TMPDIR": str(guard.directory)}
    words = ["env", *(f"{name}={value}" for name, value in variables.items()), *command]
    script = f"cd {shlex.quote(str(ROOT))} && exec {shlex.join(words)}"
    (scratch / "command").touch(0o600)  # variables can contain passwords
    (scratch / "command").write_text(script)
    with image.open("wb") as file:
        file.truncate(_DISK_BYTES)
    # The kernel's command line cannot contain the checkout's path, which may have spaces.
    init = shutil.copy(ROOT / "tools/uml_init.sh", scratch)
    Path(init).chmod(0o755)
    places = [f"init={init}", f"ubd0={image}", f"uml_dir={scratch}"]
    places += [f"SCRATCH={scratch}", f"TEMPORARY={guard.directory}"]
    # Each system call switches between two host processes, which is twice as fast on one core.
    one_core = ["taskset", "--cpu-list", str(max(os.sched_getaffinity(0)))]
    for step in (
        ["sh", "tools/uml_kernel.sh"],
        ["mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", str(image)],
        ["gcc", "-O2", "-shared", "-fPIC", "-o", str(clock), "tools/uml_clock.c"],
        [*one_core, "sh", "-c", _BOOT, "sh", *kernel, *_OPTIONS, *places],
    ):
        if failure := guard.run(step):
            return failure
    if status.exists():
        return int(status.read_text())
    print("The guest kernel exited before the command finished.", file=sys.stderr)
    return 1


if __name__ == "__main__":
    with Guard() as own_guard:
        exit_status = run_in_guest(own_guard, sys.argv[1:])
    sys.exit(own_guard.interruption or exit_status)
