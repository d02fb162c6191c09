"""The table of removed and replaced data."""

from diegod.models.definitions.deleted_data import purger
from diegod.models.quantities import age, amount_mb
from diegod.models.timestamps import seconds
from diegod.specs.json_form import json_form
from diegod.v1.volume_pb2 import DeletedData
from diegod.views.records import since
from diegod.views.tables import Column, RecordView


def deleted_view(now: float) -> RecordView[DeletedData]:
    return RecordView(
        columns=[
            Column("VOLUME", lambda each: each.volume.name),
            Column("ID", lambda each: str(each.id)),
            Column("WHAT", _what),
            Column("SIZE", _size),
            Column("CELL", lambda each: ", ".join(dict.fromkeys(x.cell_id for x in each.copies))),
            Column("DELETED", lambda each: f"{since(each.since, now)} ago"),
            Column("BY", lambda each: each.by),
            Column("EXPIRES", lambda each: _end(each, now)),
            Column("DOMAIN", lambda each: each.volume.domain, wide=True),
        ],
        name=lambda each: each.volume.name,
        form=json_form,
        nothing="no data is set aside",
    )


def _what(deleted: DeletedData) -> str:
    if deleted.kind == DeletedData.DIRECTORY:
        return f"replaced directory {deleted.volume.folders[0].index}"
    return f"database {deleted.database.name}" if deleted.database.name else "volume"


def _size(deleted: DeletedData) -> str:
    size_mb = sum(each.used_mb for each in deleted.volume.folders)
    return amount_mb(size_mb) if size_mb else ""


def _end(deleted: DeletedData, now: float) -> str:
    if deleted.is_purged:
        return f"purged by {purger(deleted)}" if deleted.purged_by else "purged"
    return f"in {age(max(0.0, seconds(deleted.expires_at) - now))}"
