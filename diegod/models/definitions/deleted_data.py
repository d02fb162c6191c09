"""Queries on removed or replaced data that is set aside for a week, and its way back. Pure."""

from collections.abc import Iterable, Iterator
from datetime import UTC, tzinfo

from diegod.models.databases.names import short_command
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.v1.volume_pb2 import DeletedData

RETAINED_S = 7 * 86_400


def folder_ids(deleted: Iterable[DeletedData], cell_id: str) -> Iterator[str]:
    """Yield the directories of a cell that only an undelete may use, or a purge may delete."""
    for each in deleted:
        yield from (x.folder_id for x in (*each.copies, *each.purging) if x.cell_id == cell_id)


def newest(candidates: Iterable[DeletedData], subject: str, wanted_id: int = 0) -> DeletedData:
    """Return the data with this ID, or else the newest that is left. Raises DomainError."""
    known = sorted(candidates, key=lambda each: (not each.is_purged, each.id))
    found = [each for each in known if wanted_id in (0, each.id)]
    if found and not found[-1].is_purged:
        return found[-1]
    why = f"no data of {one_line(subject)[:200]} is set aside"
    why += f" with the ID {wanted_id}" if wanted_id else ""
    if found and found[-1].purged_by:
        why += f", because {purger(found[-1])} has purged it"
    raise DomainError(Reason.RESOURCE_NOT_FOUND, f"{why}. See: diegod volume ls --deleted")


def subject_of(deleted: DeletedData) -> str:
    if deleted.kind == DeletedData.DATABASE:
        return f"database {deleted.database.name}"
    if deleted.kind == DeletedData.DIRECTORY:
        return f"the replaced data of volume {deleted.volume.name}"
    return f"volume {deleted.volume.name}"


def purger(deleted: DeletedData) -> str:
    role, _, name = deleted.purged_by.partition("/")
    return f"the full disk of {name}" if role == "cell" else f"the admin {name}"


def undelete_command(deleted: DeletedData) -> str:
    """The ID makes it correct also after a later removal of the same name."""
    if deleted.kind == DeletedData.DATABASE:
        return short_command(deleted.database, "db undelete", "--id", str(deleted.id))
    return f"diegod volume undelete {deleted.volume.name} --id {deleted.id}"


def way_back(deleted: DeletedData, time_zone: tzinfo | None) -> str:
    end = deleted.expires_at.ToDatetime(UTC).astimezone(time_zone)
    until = f"is set aside until {end:%Y-%m-%d %H:%M %Z}"
    return f"{subject_of(deleted)} {until}. To bring it back: {undelete_command(deleted)}"
