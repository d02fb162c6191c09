"""The lines about off-site backups in `diegod status` and `diegod backup status`."""

from collections.abc import Iterator

from diegod.v1.backup_pb2 import BackupOverview
from diegod.views.records import since


def backup_fields(
    backups: BackupOverview, now: float, shown_max: int | None = None
) -> Iterator[tuple[str, str]]:
    if not backups.repository:
        yield "backup", "no off-site copy (diegod backup setup REPOSITORY)"
        return
    age, rehearsed = since(backups.state.verified_backup_at, now), backups.state.rehearsed_at
    parts = [] if backups.is_scheduled else ["turned off"]
    parts.append(f"the last verified backup is {age} old" if age else "no verified backup yet")
    if rehearsed.seconds:
        parts.append(f"a restore was rehearsed {since(rehearsed, now)} ago")
    yield "backup", "; ".join(parts)
    shown = backups.not_covered[:shown_max]
    yield from (("not covered", each) for each in shown)
    if more := len(backups.not_covered) - len(shown):
        yield "not covered", f"{more} more. diegod backup status"
