"""The snapshots in a restic repository: which volume each belongs to, and which to restore. Pure.

A snapshot's host name is `DOMAIN/VOLUME[/INDEX]@GENERATION`. Snapshots of an earlier release have
only `VOLUME[/INDEX]`; those taken on a cell of an earlier release have the generation `unknown`.
"""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from diegod.models.definitions.volume_locations import generation_of
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.specs.volume_backups import VOLUME_PATH, name_of
from diegod.v1.record_pb2 import Volume

_OWNER = re.compile(r"(?P<domain>[^/@]+)/(?P<name>[^@]+)@(?P<generation>\w+)")
_SHORT_ID_DIGITS = 8
_CURRENT = ("", "current")


@dataclass(frozen=True)
class VolumeSnapshot:
    id: str
    taken_at_s: float
    domain: str  # empty if it is not recorded
    name: str  # as `volume_backups.name_of` returns it
    generation: str  # empty if it is not recorded
    path: str | None  # in the volume; "" for all of it; None if it is not a path of the volume
    verified: bool
    files: int | None  # None if it is not recorded
    record: Mapping[str, Any] = field(compare=False)  # restic's JSON

    @property
    def short_id(self) -> str:
        return self.id[:_SHORT_ID_DIGITS]


@dataclass(frozen=True)
class BackupSource:
    """The volume directory whose backups are requested."""

    domain: str
    name: str
    index: int = 0
    volume: Volume | None = None  # the volume that has this name now
    is_explicit: bool = False  # named with `--from`, so it may be in another domain

    @property
    def full_name(self) -> str:
        return name_of(self.name, self.index)

    def is_current(self, snapshot: VolumeSnapshot) -> bool:
        """Whether the snapshot is of the volume's current data.

        If it has no generation, its time decides.
        """
        if self.volume is None or snapshot.domain not in ("", self.volume.domain):
            return False
        if not snapshot.generation:
            return snapshot.taken_at_s * NS_PER_S >= nanoseconds(self.volume.created_at)
        folders = (each for each in self.volume.folders if each.index == self.index)
        return snapshot.generation in map(generation_of, folders)


class NoSnapshotError(Exception):
    """There is no snapshot that may be restored. The message says why."""


class AmbiguousSnapshotError(Exception):
    """The user has to pick one of `choices`, which are in order of time."""

    def __init__(self, why: str, choices: Iterable[VolumeSnapshot]) -> None:
        super().__init__(why)
        self.choices = _by_time(choices)


def parse(output: bytes) -> list[VolumeSnapshot]:
    """Parse the output of `restic snapshots --json`, oldest first. Raises ValueError."""
    try:
        return _by_time(map(_snapshot, json.loads(output or b"[]") or ()))
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"unexpected list of snapshots: {error!r}") from None


def backups_of(snapshots: Iterable[VolumeSnapshot], name: str) -> list[VolumeSnapshot]:
    """Return the verified snapshots of all volume directories with this name, in any domain."""
    return [each for each in snapshots if each.name == name and each.verified]


def source_index(snapshots: Iterable[VolumeSnapshot], volume: str, index: int) -> int:
    """Return the directory of `--from VOLUME` to restore into the directory `index`.

    It has the same index, unless the source has no per-instance backups.
    """
    return index if any(each.name.startswith(f"{volume}/") for each in snapshots) else 0


def choose(
    snapshots: Sequence[VolumeSnapshot],
    source: BackupSource,
    wanted_id: str = "",
    moment_s: float | None = None,
) -> VolumeSnapshot:
    """Return the snapshot to restore.

    Without `wanted_id` it is the newest at or before `moment_s`, if that choice is unambiguous.
    A snapshot's own second always selects it. Raises NoSnapshotError or AmbiguousSnapshotError.
    """
    if wanted_id:
        return _checked(_with_id(snapshots, wanted_id), source)
    named = [each for each in backups_of(snapshots, source.full_name) if each.path is not None]
    if moment_s is not None and named:
        if not (earlier := [each for each in named if int(each.taken_at_s) <= moment_s]):
            raise NoSnapshotError(f"volume {source.full_name} has no backup from before that time")
        named = [each for each in earlier if int(each.taken_at_s) == moment_s] or earlier
    candidates = [each for each in named if each.domain in ("", source.domain)]
    if not candidates and not (named and source.is_explicit):
        hint = f". Domain {named[-1].domain} has one: add --from {source.name}" if named else ""
        raise NoSnapshotError(
            f"no verified backup of volume {source.full_name} was found in this repository{hint}"
        )
    generations: dict[tuple[str, str], list[VolumeSnapshot]] = {}
    for each in _by_time(candidates or named):
        recorded = (each.domain or source.domain, each.generation)
        key = _CURRENT if source.is_current(each) else recorded
        generations.setdefault(key, []).append(each)
    choices = [each for group in generations.values() for each in _newest_per_path(group)]
    if len(generations) > 1:
        raise AmbiguousSnapshotError(
            f"the repository has backups of {len(generations)} different volumes named "
            f"{source.full_name}",
            choices,
        )
    newest = _by_time(choices)[-1]
    if newest.path and len(choices) > 1:
        raise AmbiguousSnapshotError(f"the newest backup contains only {newest.path}", choices)
    return newest


def _with_id(snapshots: Sequence[VolumeSnapshot], wanted_id: str) -> VolumeSnapshot:
    found = [each for each in snapshots if each.id.startswith(wanted_id)]
    if not found:
        raise NoSnapshotError(f"snapshot {wanted_id} was not found in this repository")
    if len(found) > 1:
        raise AmbiguousSnapshotError(f"several snapshots start with {wanted_id}", found)
    return found[0]


def _checked(snapshot: VolumeSnapshot, source: BackupSource) -> VolumeSnapshot:
    subject = f"snapshot {snapshot.short_id}"
    if not snapshot.verified:
        raise NoSnapshotError(f"{subject} is not verified: its backup failed or is still running")
    if snapshot.path is None:
        raise NoSnapshotError(f"{subject} does not contain files of a volume")
    is_foreign = snapshot.domain not in ("", source.domain) and not source.is_explicit
    if snapshot.name != source.full_name or is_foreign:
        domain = f" in domain {snapshot.domain}" if snapshot.domain else ""
        name = snapshot.name if "/" in snapshot.name or not source.index else f"{snapshot.name}/0"
        raise NoSnapshotError(
            f"{subject} is a backup of volume {snapshot.name}{domain}. To restore it here, use "
            f"--from {name}"
        )
    return snapshot


def _newest_per_path(oldest_first: Iterable[VolumeSnapshot]) -> Iterable[VolumeSnapshot]:
    return {each.path: each for each in oldest_first}.values()


def _by_time(snapshots: Iterable[VolumeSnapshot]) -> list[VolumeSnapshot]:
    return sorted(snapshots, key=lambda each: (each.taken_at_s, each.id))


def _snapshot(record: Mapping[str, Any]) -> VolumeSnapshot:
    host, tags = record.get("hostname", ""), record.get("tags") or ()
    owner = _OWNER.fullmatch(host)
    files = next((tag.removeprefix("files=") for tag in tags if tag.startswith("files=")), "")
    return VolumeSnapshot(
        id=record["id"],
        taken_at_s=datetime.fromisoformat(record["time"]).timestamp(),
        domain=owner["domain"] if owner else "",
        name=owner["name"] if owner else host,
        generation=owner["generation"] if owner and owner["generation"] != "unknown" else "",
        path=_path(record.get("paths") or ()),
        verified="verified" in tags,
        files=int(files) if files.isdecimal() else None,
        record=record,
    )


def _path(paths: Sequence[str]) -> str | None:
    if len(paths) != 1 or not f"{paths[0]}/".startswith(f"{VOLUME_PATH}/"):
        return None
    path = paths[0].removeprefix(VOLUME_PATH).strip("/")
    return None if ".." in path.split("/") else path
