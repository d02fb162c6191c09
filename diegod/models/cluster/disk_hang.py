"""The alarm about a disk that hangs, which is the same for all roles."""

HANG_KIND = "disk_hung"
#: A flush can take many seconds on a busy disk. Linux also gives a disk 30 s for each command.
HANG_S = 30.0
HANG_FIX = (
    "check `dmesg` for disk errors, and whether a snapshot has frozen the file system. diegod "
    "resumes automatically when the disk responds. If it does not, power the machine off"
)


def hang_text(directory: str) -> str:
    return f"the disk of {directory} has not responded for more than {HANG_S:g} s"
