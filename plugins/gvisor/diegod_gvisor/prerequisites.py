"""Finds the host problems that would prevent gVisor containers from working."""

import subprocess
from collections.abc import Mapping

from diegod.backends.oci import find_program, host_problems
from diegod.contracts.backend import Finding
from diegod.contracts.programs import Support

from diegod_gvisor.requirements import REQUIRED, RUNSC

_TIMEOUT_S = 10.0


def problems(settings: Mapping[str, object]) -> list[Finding]:
    return [*filter(None, [runsc_problem()]), *host_problems("gvisor", settings, REQUIRED)]


def runsc_problem() -> Finding | None:
    """Return why the installed runsc cannot be used. `host_problems` reports a missing one."""
    if (path := find_program(RUNSC.name)) is None:
        return None
    fix = "install runsc from Debian 13, or from https://gvisor.dev/docs/user_guide/install/"
    try:
        output = subprocess.check_output([path, "--version"], text=True, timeout=_TIMEOUT_S)
    except (OSError, subprocess.SubprocessError) as error:
        return Finding(f"{path} cannot be run", str(error), fix)
    # Debian 12's build prints no version.
    if RUNSC.support(RUNSC.version_in(output)) in (Support.TOO_OLD, Support.UNKNOWN):
        why = "the gvisor backend cannot stop the processes of a command with it"
        return Finding(f"{path} is not release {RUNSC.oldest} or newer", why, fix)
    return None
