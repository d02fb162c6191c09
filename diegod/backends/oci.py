"""The public base of backends for an OCI runtime, such as runc, gVisor's runsc or Kata.

`OciBackend` owns each container's network, root file system, cgroup and log. A subclass provides an
`OciRuntime`, changes config.json in `configure`, and implements `exec`. This module can be imported
only on Linux.
"""

from diegod.oci.backend import OciBackend
from diegod.oci.doctor import host_problems
from diegod.oci.host import find as find_program
from diegod.oci.processes import spawn, wait_for_exit
from diegod.oci.procfs import Process
from diegod.oci.procfs import find as find_process
from diegod.oci.running import RunningContainer
from diegod.oci.runtime import OciRuntime, last_error
from diegod.oci.signalling import signal_number
from diegod.rootfs.program import check_program
from diegod.rootfs.within import make_file

__all__ = [
    "OciBackend",
    "OciRuntime",
    "Process",
    "RunningContainer",
    "check_program",
    "find_process",
    "find_program",
    "host_problems",
    "last_error",
    "make_file",
    "signal_number",
    "spawn",
    "wait_for_exit",
]
