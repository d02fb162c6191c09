"""The files that a member's checks test. A check waits for a change, because each run costs CPU."""

import os
from contextlib import suppress
from pathlib import Path

from diegod.database_tools.layout import check_pipe


def set_marker(file: str, *, exists: bool) -> None:
    if exists:
        Path(file).touch()
    else:
        Path(file).unlink(missing_ok=True)
    with suppress(OSError):  # no check is waiting
        pipe = os.open(check_pipe(file), os.O_WRONLY | os.O_NONBLOCK)
        try:
            os.write(pipe, b"....")  # the check of a previous agent can be waiting too
        finally:
            os.close(pipe)
