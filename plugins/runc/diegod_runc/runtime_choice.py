"""Identifies the OCI runtime that the setting `runtime` selects, and checks that it can run."""

from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import Finding
from diegod.oci import host
from diegod.oci.processes import TOOL_ENVIRONMENT
from diegod.world.programs import run_program

from diegod_runc.settings import RUNTIMES

_UNIFIED_CONTROLLERS = Path("/sys/fs/cgroup/unified/cgroup.controllers")
_TIMEOUT_S = 10.0
_FIX = 'set runtime under [backends.runc] to "runc", "crun" or the path of either'


def packages_of(runtime: str) -> dict[str, str]:
    """Return the runtime with its Debian package, unless it is a path, which `problem` checks."""
    return {runtime: runtime} if runtime in RUNTIMES else {}


def kind_of(runtime: str) -> str:
    """Return "runc" or "crun", or "" if the program at a path is neither.

    This call blocks.
    """
    if runtime in RUNTIMES:
        return runtime
    with suppress(OSError):
        output = run_program([runtime, "--version"], _TIMEOUT_S, env=TOOL_ENVIRONMENT).text
        return next((kind for kind in RUNTIMES if output.startswith(f"{kind} version ")), "")
    return ""


def problem(runtime: str) -> Finding | None:
    """Return a finding that explains why the OCI runtime cannot be used, or None if it can.

    `host.missing`, not this function, reports a plain `runc` or `crun` that is not installed. This
    call blocks.
    """
    if runtime not in RUNTIMES and host.find(runtime) is None:
        what = f"the runtime {runtime} is missing or not executable"
        return Finding(what, "the runc backend requires it", _FIX)
    kind = kind_of(runtime)
    if not kind:
        what = f"the runtime {runtime} is neither runc nor crun"
        return Finding(what, f"`{runtime} --version` prints neither name", _FIX)
    if kind == "crun" and (controllers := hybrid_controllers()):
        return Finding(
            "crun does not support this host's hybrid cgroups",
            f"the host uses cgroup v1, but cgroup v2 controls {', '.join(controllers)}",
            'set runtime = "runc" under [backends.runc], or reboot with'
            " systemd.unified_cgroup_hierarchy=1 on the kernel command line",
        )
    return None


def hybrid_controllers() -> list[str]:
    """Return the controllers of a cgroup v2 hierarchy that is mounted next to cgroup v1."""
    with suppress(FileNotFoundError):
        if not (_UNIFIED_CONTROLLERS.parents[1] / "cgroup.controllers").exists():
            return _UNIFIED_CONTROLLERS.read_text().split()
    return []
