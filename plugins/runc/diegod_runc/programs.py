"""The external commands that this backend runs, with their supported versions."""

from dataclasses import replace

from diegod.contracts.programs import OutsideProgram
from diegod.oci.programs import HOST_PROGRAMS

from diegod_runc.settings import RUNTIMES

# fmt: off
PROGRAMS = (
    # `runc exec --cgroup` is new in 1.1.
    OutsideProgram("runc", "running containers", "runc",
                   "1.1", "1.4", "runc version "),
    OutsideProgram("crun", "running containers, if `runtime` selects it", "crun",
                   "1.8", "1.28", "crun version "),
    *HOST_PROGRAMS,
)
# fmt: on


def used_with(runtime: str, kind: str) -> list[OutsideProgram]:
    """Return the external commands that the backend needs with the OCI runtime `runtime`.

    `runtime` is a name or a path, and `kind` is "runc" or "crun".
    """
    return [
        replace(each, name=runtime, purpose="running containers") if each.name == kind else each
        for each in PROGRAMS
        if each.name == kind or each.name not in RUNTIMES
    ]
