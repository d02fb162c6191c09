"""Detects that a copy of this server uses its repository, such as in the drill of a rebuild.

The copy has a later timeline. Its data must never replace that of this volume.
"""

from pathlib import Path

from diegod.database_tools import pgbackrest, system
from diegod.database_tools.archive import TIMELINE_SEGMENTS, ArchiveContents
from diegod.database_tools.layout import MEMBER_FILE, VOLUME

#: The file has the repository's address.
_MARKER = "taken-over"
ERROR = (
    "a copy of this database, such as from a drill, has written to its repository. Stop the copy. "
    "For a new archive, run `diegod db update --repository` with another path, or with `local` "
    "and then the address"
)


def detect(contents: ArchiveContents, own_segment: int) -> bool:
    if contents.newest_segment // TIMELINE_SEGMENTS > own_segment // TIMELINE_SEGMENTS > 0:
        if Path(MEMBER_FILE).exists():  # the later timeline can also be that of a failover
            return True
        system.write_file(f"{VOLUME}/{_MARKER}", pgbackrest.own_address())
    return was_detected()


def was_detected(volume: str = VOLUME) -> bool:
    marker = Path(volume, _MARKER)
    return marker.exists() and marker.read_text("utf-8") == pgbackrest.own_address()
