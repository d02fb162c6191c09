"""Names and lists the automatic backups in a directory.

A backup has an extra suffix until it has been read back and verified. So the file name alone shows
whether a backup is verified, and no separate record is needed.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from diegod.config.schema import Settings
from diegod.raftbbs.backup import file
from diegod.raftbbs.backup.file import BackupRefused, Manifest
from diegod.raftbbs.core.cluster.backup_retention import Backup

SUFFIX = ".backup"
UNVERIFIED = ".unverified"
#: In the data directory. The package gives the member every name that starts with `store`.
LOCAL_DIRECTORY = "store.backups"
#: In that directory, by the cluster format that the store had.
BEFORE_UPGRADE = "before-upgrade-from-format-{}"


@dataclass(frozen=True)
class Kept:
    """A backup file, as described by its manifest."""

    path: Path
    manifest: Manifest
    verified: bool

    @property
    def size(self) -> int:
        return self.path.stat().st_size

    def summary(self) -> Backup:
        of = self.manifest
        return Backup(
            self.path.name, of.taken_at_s, self.verified, of.cluster_id, of.epoch, of.revision
        )


def name_of(manifest: Manifest) -> str:
    """Return a backup's file name, which identifies its source and its time."""
    at = datetime.fromtimestamp(manifest.taken_at_s, UTC).strftime("%Y%m%dT%H%M%S.%fZ")
    return f"{manifest.cluster_name}-{manifest.member_id}-{at}{SUFFIX}"


def find_backups(directory: Path, cluster_name: str, member_id: str = "") -> Sequence[Kept]:
    """Return the backups of a cluster or of one member, oldest first.

    Files that cannot be read as backups are ignored, so they are never listed or removed.
    """
    found: list[Kept] = []
    for suffix, verified in ((SUFFIX, True), (SUFFIX + UNVERIFIED, False)):
        for path in directory.glob(f"*{suffix}"):
            try:
                manifest = file.read_manifest(path)
            except (BackupRefused, OSError):
                continue
            if manifest.cluster_name == cluster_name and member_id in ("", manifest.member_id):
                found.append(Kept(path, manifest, verified))
    return _oldest_first(found)


def find_before_upgrades(local: Path, cluster_name: str) -> Sequence[Kept]:
    directories = local.glob(BEFORE_UPGRADE.format("*"))
    return _oldest_first(x for each in directories for x in find_backups(each, cluster_name))


def find_on_node(settings: Settings) -> Sequence[Kept]:
    """Return the backups in all of a node's directories, oldest first."""
    local, name = Path(settings.node.data_dir, LOCAL_DIRECTORY), settings.cluster.name
    directories = {local, Path(settings.bbs.backup.directory or local)}
    found = (x for each in directories for x in find_backups(each, name))
    return _oldest_first([*found, *find_before_upgrades(local, name)])


def _oldest_first(backups: Iterable[Kept]) -> Sequence[Kept]:
    return sorted(backups, key=lambda each: (each.manifest.taken_at_s, each.path.name))
