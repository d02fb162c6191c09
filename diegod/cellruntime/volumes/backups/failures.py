"""The errors of a volume's backup, and their text in the volume's record."""

import errno

from diegod.contracts.backend import BackendError
from diegod.models.backups.volumes import VolumeBackupError
from diegod.models.hints.invisible_characters import in_one_line
from diegod.restic.errors import ResticError

PROBLEM_CHARACTERS_MAX = 500
FAILURES = (VolumeBackupError, ResticError, BackendError, OSError)


def problem_of(error: Exception) -> str:
    if isinstance(error, OSError) and error.errno == errno.ENOSPC:
        return "its cell lacks the disk space for a temporary copy of the volume"
    if isinstance(error, OSError):  # without the file name, because all users see the status
        return f"cannot copy the volume: {error.strerror}"
    return in_one_line(str(error), PROBLEM_CHARACTERS_MAX)
