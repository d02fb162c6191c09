"""How the programs and the settings of this backend differ from those of every OCI backend."""

from diegod.contracts.programs import OutsideProgram

#: Debian 12's version lacks subreapers. A version is the date of its release.
RUNSC = OutsideProgram(
    "runsc",
    "running containers under gVisor",
    "runsc",
    "20240729",
    "20240729",
    r"runsc version (?:release-|0\.0~)",
)
#: Each required program, with its Debian package. The last two also run in containers.
REQUIRED = {"runsc": "runsc", "busybox": "busybox-static", "tini-static": "tini"}
#: The settings of other OCI backends that this one rejects.
HOST_KERNEL_SETTINGS = ("seccomp", "apparmor")
