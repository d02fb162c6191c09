"""Raises the limit on open files. A member has up to three connections for each cell."""

import sys
from contextlib import suppress

_WANTED = 65_536


def raise_open_files_limit() -> None:
    """Raise the soft limit, which is usually only 1,024, even under systemd."""
    if sys.platform != "win32":
        import resource

        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        wanted = _WANTED if hard == resource.RLIM_INFINITY else min(_WANTED, hard)
        if soft != resource.RLIM_INFINITY and soft < wanted:
            with suppress(ValueError, OSError):  # macOS has a lower limit than it reports
                resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
